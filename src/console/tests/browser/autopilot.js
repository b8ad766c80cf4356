// Autopilot's card on Members.
import { test } from "node:test";
import { checkAccessibility, setUpConsole } from "../support/browser.js";
import { eventually } from "../support/cluster.js";

const suite = setUpConsole({
  size: 3,
  async prepare({ api }) {
    await eventually(async () => (await api("GET", "/v1/status")).feature_level >= 5);
    await api("PATCH", "/v1/autopilot", { state: "on", groups: 1, stable_after: "1s", dead_after: "2s" });
  },
});

test("Members shows who holds what, the steps, and what autopilot needs", async () => {
  const page = await suite.open("members");
  const steps = page.getByRole("list", { name: "Autopilot's steps" });
  await steps.getByText("add Raft group 1 on n1, n2, n3, because autopilot manages too few groups").waitFor();

  await suite.cluster.kill(suite.cluster.members[2]);
  const holder = page.getByRole("table", { name: "Replica placement" }).getByRole("row").filter({ hasText: "n3" });
  await holder.getByText("dead").waitFor({ timeout: 30_000 });
  await holder.locator('[data-label="Holds groups"]').getByText("1", { exact: true }).waitFor();
  await steps.getByText(/n3 is dead, and no member can replace it as a voter/).waitFor();
  await checkAccessibility(page);
});
