// Makes sure that a program's callback is either run or refused. It must not know what a callback is for.

import { Invalid } from '../errors.js';

/** Calling a generator function runs none of its body, which would look like success. */
export function checkCallback(name: string, callback: unknown): void {
  if (typeof callback !== 'function' || Object.prototype.toString.call(callback).includes('Generator')) {
    throw new Invalid(`\`${name}\` must be a plain or async function, and not a generator`);
  }
}

/** JavaScript ignores extra arguments, so a function among them would never be called. */
export function refuseCallback(call: string, argument: unknown): void {
  if (typeof argument === 'function')
    throw new Invalid(`${call} takes no callback here: use the value that it returns`);
}

/** Calls a listener at once. What it throws becomes a rejection, whether it is async or not. */
export async function callListener<T>(listener: (event: T) => unknown, event: T): Promise<void> {
  await listener(event);
}
