// How keys become services, and how their health is judged.
import assert from "node:assert/strict";
import { test } from "node:test";
import { groupServices, parseRegistration } from "../../pages/services/model.js";

const parse = (value, key = "services/web/1") => parseRegistration({ key, value });

test("a value is an object or a bare address", () => {
  const { address, node, meta, flaw } = parse('{"address":"http://a","node":"n","meta":{"v":1}}');
  assert.deepEqual([address, node, meta, flaw], ["http://a", "n", { v: 1 }, undefined]);
  assert.equal(parse('{"Op":0,"Addr":"a:1"}').address, "a:1");
  assert.equal(parse(" 10.0.0.7:80\n").address, "10.0.0.7:80");
  assert.deepEqual(parse('{"meta":[1],"node":7}').meta, {});
  assert.equal(parse("a:1", "services/web"), null);
});

test("what discovery skips has a flaw", () => {
  for (const value of ["a:1", "[::1]:80", "tcp://db:5432", "https://a/b?c", "{}"]) assert.equal(parse(value).flaw, undefined, value);
  for (const value of ["", "host", "tcp://db", "a b:1", "null", '{"address":1}', undefined]) assert.ok(parse(value).flaw, value);
  assert.ok(parse("a:1", "services/web/a/b").flaw);
});

test("a wildcard is no address", () => {
  const ipv4 = ["0.0.0.0", "0", "0.0", "000.0.00.0", "0x0", "0X00.0x", "0.0.0.0."];
  const ipv6 = ["[::]", "[0:0:0:0:0:0:0:0]", "[::0.0.0.0]", "[::ffff:0.0.0.0]", "[0:0:0:0:0:FFFF::]"];
  for (const host of [...ipv4, ...ipv6]) {
    for (const value of [`${host}:80`, `http://${host}/a`]) assert.match(parse(value).flaw, /is a wildcard/, value);
    assert.equal(parse(`{"Addr":"${host}:80"}`).address, undefined, host);
  }
  for (const host of ["10.0.0.0", "0.0.0.1", "0.0.0.0.0", "0.example", "0x0a", "[::1]", "[ffff::]", "[::ffff:0]"]) {
    assert.equal(parse(`${host}:80`).flaw, undefined, host);
  }
});

test("health follows the lease and the check, and a service without instances comes first", () => {
  const instance = (name, lease) => ({ ...parse("a:1", `services/api/${name}`), lease, ttlMs: lease && 15_000 });
  const instances = [instance("10", "late"), instance("2", "fresh"), instance("3", "unasked"), instance("4")];
  const [web, api] = groupServices(instances, [parse("a:1")], new Map([["late", 4000], ["fresh", 7000]]), new Set(["late", "fresh"]));
  assert.deepEqual([web.name, web.instances.length, web.departures.length], ["web", 0, 1]);
  assert.deepEqual(api.instances.map(({ name, health }) => `${name} ${health}`), ["2 healthy", "3 unchecked", "4 unchecked", "10 overdue"]);
  assert.deepEqual(api.counts, { healthy: 1, overdue: 1, unchecked: 2, failing: 0, changing: 0, behind: 0 });
});
