// Simulates a machine that has slept. Import it before the client, which keeps the `Date.now` that it finds.

const realNow = Date.now;
let offset = 0;
Date.now = () => realNow() + offset;

export function advanceWallClock(ms: number): void {
  offset += ms;
}
