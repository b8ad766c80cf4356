// Who holds which lock, semaphore or election, who waits for it, and the leases that all of them rest on.
import { useState } from "../../vendor/hooks.js";
import { html } from "../../core/html.js";
import { SearchField } from "../../parts/controls.js";
import { PageHeader } from "../../parts/layout.js";
import { Claims } from "./claims.js";
import { KINDS } from "./kinds.js";
import { Leases } from "./leases.js";

export default function Coordination() {
  const [search, setSearch] = useState("");
  return html`
    <${PageHeader} title="Coordination" about="Locks, semaphores, elections and leases, with their holders and waiters.">
      <${SearchField} label="Search names and holders" value=${search} onChange=${setSearch} />
    <//>
    ${KINDS.map((kind) => html`<${Claims} key=${kind.path} kind=${kind} search=${search.trim()} />`)}
    <${Leases} search=${search.trim()} />
  `;
}
