// Dialogs: the question before a destructive action, and details above a page.

import { explain, isReadOnly, signOut } from "./requests.js";
import { byId, h, prose, show } from "./dom.js";
import { refreshPage } from "./live.js";
import { button, form, note } from "./parts.js";

/** @import { Child } from "./dom.js" */

const TOAST_MS = 8000;

/**
 * Opens a dialog, which is removed when it closes.
 * @param {Child} title
 * @param {Child} content
 */
export function openDialog(title, content, kind = "") {
  const close = button("×", () => dialog.close(), { class: "close", "aria-label": "Close" });
  const dialog = h("dialog", { class: `passing ${kind}`, "aria-labelledby": "dialog-title" }, h("div", { class: "title" }, h("h2", { id: "dialog-title" }, title), close), content);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) if (dialog.classList.contains("passing")) dialog.close();
}

/**
 * Asks, and acts if the person agrees. A failure is told in the dialog, which then stays.
 * @param {object} question
 * @param {Child} question.title
 * @param {Child} question.consequence
 * @param {Child} [question.fields]
 * @param {string} question.action The name of the button.
 * @param {(progress: (words: string) => void, isWanted: () => boolean) => Promise<Child>} question.act Returns the result in words.
 */
export function confirm({ title, consequence, fields, action, act }) {
  const status = h("div", { role: "alert", class: "whole" });
  const agree = h("button", { class: "danger primary" }, action);
  const cancel = button("Cancel", () => dialog.close());
  const submit = async () => {
    agree.disabled = true;
    show(status);
    try {
      toast(await act((words) => show(status, note("info", words)), () => dialog.open));
      dialog.close();
    } catch (error) {
      if (dialog.open) show(status, failure(error));
      else toastFailure(error);
    }
    agree.disabled = false;
    refreshPage();
  };
  const buttons = h("div", { class: "actions whole end" }, cancel, agree);
  const dialog = openDialog(title, form(submit, h("p", { class: "whole" }, consequence), fields, status, buttons));
  (dialog.querySelector("input") ?? cancel).focus();
}

/**
 * Says why a change was not made.
 * @param {unknown} error
 */
export const failure = (error) =>
  note("critical", prose(explain(error)), isReadOnly(error) && [" ", button("Sign in again", signOut, { class: "link" })]);

/**
 * Tells the result of an action for a while.
 * @param {Child} result
 */
export function toast(result) {
  const element = h("p", {}, result);
  byId("toast").replaceChildren(element);
  setTimeout(() => element.remove(), TOAST_MS);
}

/** @param {unknown} error */
export const toastFailure = (error) => toast(prose(explain(error)));
