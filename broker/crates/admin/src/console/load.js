// Starts the console. It has many files, and an overloaded broker may fail to send one: then this says so, and loads the page again.

const RETRY_SECONDS = 5;

import("./console.js").catch((/** @type {unknown} */ error) => {
  const words = `The console could not load: ${error instanceof Error ? error.message : "a file is missing"}. It tries again in ${RETRY_SECONDS} seconds.`;
  document.getElementById("health")?.setAttribute("class", "warning");
  document.getElementById("health-words")?.replaceChildren(words);
  setTimeout(() => location.reload(), RETRY_SECONDS * 1000);
});
