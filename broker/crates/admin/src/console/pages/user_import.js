// The import of a file with users. The broker reads the file, and creates some of its users with each request.

import { confirm, openDialog } from "../dialog.js";
import { h, prose, text } from "../dom.js";
import { count, number } from "../format.js";
import { field, input, note, select } from "../parts.js";
import { ask, explain, Failure } from "../requests.js";
import { linesOf, roleFields } from "./role_choice.js";

/** @typedef {{ created: number, kept: number, skipped: number, passwords: string, errors: string[], notes: string[] }} Imported */

const FILE_BYTES_MAX = 2 << 20;
const SHOWN_ERRORS = 20;
const LOGINS = [["", "Get generated passwords"], ["certificate", "Log in by certificates"]];
const DELETED = [["", "Stay deleted"], ["restore", "Are created again"]];

export function importUsers() {
  const [file, login, ignored] = [input({ type: "file", required: true }), select(LOGINS), input({ placeholder: "As with --ignore-column" })];
  const [roles, deleted] = [roleFields([]), select(DELETED)];
  confirm({
    title: "Import users",
    consequence: prose("It reads CSV with the column name, and Mosquitto's password file or dynamic-security.json. Users that exist stay as they are. "
      + "For more than 2 MiB, EMQX's hashes and other flags, use `mqtt-broker ctl user import`."),
    fields: [field("File", file, "whole"), ...roles.fields, field("Users without a password", login, "wide"), field("Columns to ignore", ignored, "wide"),
      field("Users that were deleted", deleted, "wide")],
    action: "Import",
    act: async (progress, isWanted) => {
      const chosen = /** @type {FileList} */ (file.files)[0];
      const body = { text: await textOf(chosen), roles: roles.chosen(), certificate: Boolean(login.value), ignored_columns: linesOf(ignored.value.replaceAll(",", "\n")) };
      const all = await send({ ...body, ...(deleted.value ? { restore_deleted: true } : {}) }, progress, isWanted);
      // After the question has closed.
      setTimeout(() => showResult(chosen.name, all));
      return summary(all);
    },
  });
}

/**
 * Spreadsheets and PowerShell may save UTF-16.
 * @param {File} file
 */
async function textOf(file) {
  if (file.size > FILE_BYTES_MAX) throw new Failure(413, "The file has more than 2 MiB. Use `mqtt-broker ctl user import`.");
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = bytes[0] === 0xff ? "utf-16le" : bytes[0] === 0xfe ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Failure(400, "The file is not text in UTF-8. Save it as CSV in UTF-8.");
  }
}

/**
 * A failure after the first answer ends the import with an error in its result, so that no generated password is lost.
 * @param {object} body
 * @param {(words: string) => void} progress
 * @param {() => boolean} isWanted
 */
async function send(body, progress, isWanted) {
  /** @type {Imported} */
  const all = { created: 0, kept: 0, skipped: 0, passwords: "", errors: [], notes: [] };
  /** @type {number | null} */
  let skip = 0;
  try {
    while (skip !== null) {
      if (!isWanted()) throw new Failure(0, "It was cancelled.");
      /** @type {Imported & { next: number | null }} */
      const step = await ask("POST", "stored-user-file", {}, { body: { ...body, skip } });
      all.created += step.created;
      all.kept += step.kept;
      all.skipped += step.skipped ?? 0;
      all.passwords += step.passwords;
      all.errors = all.errors.concat(step.errors);
      all.notes = all.notes.concat(step.notes);
      skip = step.next;
      progress(summary(all));
    }
  } catch (error) {
    if (skip === 0) throw error;
    all.errors.unshift(`The import is incomplete. Repeat it, and rotate the generated passwords that no download has. ${explain(error)}`);
  }
  return all;
}

/** @param {Imported} all */
const summary = ({ created, kept, skipped, errors }) =>
  `${count(created, "user")} created, ${number(kept)} existed already, ${skipped ? `${count(skipped, "deleted user")} skipped, ` : ""}${count(errors.length, "error")}.`;

/**
 * @param {string} name
 * @param {Imported} all
 */
function showResult(name, all) {
  const { passwords, errors, notes } = all;
  const href = passwords && URL.createObjectURL(new Blob(["name,password\n", passwords], { type: "text/csv" }));
  const dialog = openDialog(["The import of ", text(name)], [
    h("p", {}, summary(all)),
    href && note("warning", "The generated passwords are never shown again. ", h("a", { href, download: "passwords.csv" }, "Download them")),
    ...errors.slice(0, SHOWN_ERRORS).map((error) => note("critical", prose(error))),
    errors.length > SHOWN_ERRORS && h("p", {}, `And ${count(errors.length - SHOWN_ERRORS, "further error")}.`),
    ...notes.slice(0, SHOWN_ERRORS).map((words) => note("info", prose(words))),
  ]);
  dialog.addEventListener("close", () => URL.revokeObjectURL(href));
}
