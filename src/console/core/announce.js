// Messages that the frame shows or reads out. They are kept apart, so that other people's changes do not hide a toast.
import { Store } from "./store.js";

const TOAST_MS = 5000;

/** `id` makes a repeated text a new message. */
export const announcement = new Store({ text: "", id: 0 });
export const confirmation = new Store({ text: "", id: 0 });

/** Tells only screen readers. @param {string} text */
export const announce = (text) => announcement.set({ text, id: announcement.value.id + 1 });

/** Confirms what the user did, on the screen and to screen readers. @param {string} text */
export function toast(text) {
  const id = confirmation.value.id + 1;
  confirmation.set({ text, id });
  setTimeout(() => confirmation.value.id === id && confirmation.set({ text: "", id }), TOAST_MS);
}
