// The bounds, the filter and the rate of the feed of changes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { CHANGES_MAX, CHARACTERS_MAX, Feed } from "../../pages/live/feed.js";

const put = (revision, key = "k", value = "") => ({ type: "put", revision, key, value });
const revisions = (feed) => feed.takeSnapshot().changes.map(({ revision }) => revision);

test("only the newest changes are kept, by number and by size", () => {
  const feed = new Feed();
  for (let revision = 1; revision <= 5000; revision++) feed.add(put(revision));
  assert.deepEqual([revisions(feed).length, revisions(feed)[0], feed.takeSnapshot().hasDropped], [CHANGES_MAX, 5000, true]);
  for (const revision of [5001, 5002, 5003]) feed.add(put(revision, "k", "x".repeat(CHARACTERS_MAX / 2)));
  assert.deepEqual(revisions(feed), [5003, 5002]);
});

test("a flood of other changes does not push out those that match the filter", () => {
  const feed = new Feed();
  feed.add(put(1, "Rare"));
  feed.setFilter("rar");
  feed.add(put(2, "k", "rare"));
  for (let revision = 3; revision <= 5000; revision++) feed.add(put(revision));
  feed.setFilter("rare");
  assert.deepEqual(revisions(feed), [2, 1]);
  feed.setFilter("");
  assert.equal(revisions(feed).length, CHANGES_MAX);
});

test("the rate counts recent arrivals, and not the history", () => {
  const feed = new Feed();
  feed.add(put(1));
  assert.equal(feed.measureRate(0), 0);
  for (let now = 0; now < 20_000; now += 10) feed.add(put(now + 2), now);
  assert.equal(feed.measureRate(20_000), 100);
  assert.equal(feed.measureRate(30_000), 0);
});
