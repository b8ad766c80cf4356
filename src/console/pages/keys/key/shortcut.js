// Ctrl+S and Cmd+S.
import { useLayoutEffect } from "../../../vendor/hooks.js";

/** Calls `save` instead of letting the browser save the page, unless a dialog is open. @param {() => void} save */
export function useSaveShortcut(save) {
  useLayoutEffect(() => {
    const press = (/** @type {KeyboardEvent} */ event) => {
      if (!(event.ctrlKey || event.metaKey) || event.altKey || event.shiftKey || event.key.toLowerCase() !== "s") return;
      event.preventDefault();
      if (!document.querySelector("dialog[open]")) save();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, [save]);
}
