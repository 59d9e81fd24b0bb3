// Buttons, confirmations, notifications and the theme switch. Text from the server is only ever set as textContent.

import { refresh } from "./live.js";
import "./charts.js";
import "./load.js";
import "./timeline.js";

const NOTICE_MS = 8000;
const dialog = document.getElementById("confirm");

function notify(text, isError = false) {
  const notice = document.getElementById("notice-template").content.firstElementChild.cloneNode(true);
  notice.classList.toggle("bad", isError);
  notice.querySelector("span").textContent = text;
  notice.querySelector("button").addEventListener("click", () => notice.remove());
  document.getElementById("notices").replaceChildren(notice);
  if (!isError) setTimeout(() => notice.remove(), NOTICE_MS);
}

function ask(question) {
  if (dialog.open) return false; // one answer must never confirm two commands
  for (const part of dialog.querySelectorAll("[data-part]")) part.textContent = question[part.dataset.part];
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true });
  });
}

async function post(url, body) {
  try {
    return await (await fetch(url, { method: "POST", body })).json();
  } catch (error) {
    console.info("The request failed.", error);
    return { error: "The manager did not answer. Check whether the change took effect before you try again." };
  }
}

async function runCommand(form, button) {
  const url = button.getAttribute("formaction") ?? form.getAttribute("action");
  const body = new URLSearchParams(new FormData(form, button));
  body.set("csrf", document.querySelector("meta[name=csrf]").content);
  let answer = await post(url, body);
  if (answer.question) {
    if (!(await ask(answer.question))) return;
    body.set("confirmed", "yes");
    answer = await post(url, body);
  }
  if (answer.location) {
    sessionStorage.setItem("notice", answer.message);
    return location.assign(answer.location);
  }
  notify(answer.error ?? answer.message, Boolean(answer.error));
  await refresh();
}

document.addEventListener("submit", async (event) => {
  const { target: form, submitter: button } = event;
  if (!form.hasAttribute("data-command")) return;
  event.preventDefault();
  if (button.hasAttribute("aria-busy")) return;
  button.setAttribute("aria-busy", "true");
  await runCommand(form, button).finally(() => button.removeAttribute("aria-busy"));
});

document.addEventListener("click", ({ target }) => {
  const text = target.closest("[data-copy]")?.dataset.copy;
  if (!text) return;
  navigator.clipboard.writeText(text).then(
    () => notify(`Copied ${text}`),
    () => notify("The browser did not allow copying.", true),
  );
});

document.getElementById("theme").addEventListener("click", () => {
  const root = document.documentElement;
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const chosen = (root.dataset.theme || preferred) === "dark" ? "light" : "dark";
  root.dataset.theme = chosen === preferred ? "" : chosen;
  localStorage.setItem("theme", root.dataset.theme);
  document.dispatchEvent(new Event("themechange"));
});

if (sessionStorage.getItem("notice")) notify(sessionStorage.getItem("notice"));
sessionStorage.removeItem("notice");
