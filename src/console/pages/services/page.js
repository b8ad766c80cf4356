// The registered services at `#/services`, and one of them at `#/services/NAME`.
import { count, plural } from "../../core/format.js";
import { html } from "../../core/html.js";
import { folderLink } from "../../core/key-links.js";
import { linkTo } from "../../core/route.js";
import { Button } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Loaded, Notice } from "../../parts/feedback.js";
import { PageHeader } from "../../parts/layout.js";
import { ServiceDetail } from "./detail.js";
import { ServiceList } from "./list.js";
import { ROOT } from "./model.js";
import { useServices } from "./use-services.js";

/** @typedef {import("./use-services.js").Catalog} Catalog */

/** @param {{ rest: string }} props */
export default function Services({ rest: name }) {
  const { state, prefix, ranges } = useServices(name);
  const readable = ranges.map((range) => ("prefix" in range ? range.prefix : range.start)).join(", ");
  const about = name ? "The instances of this service and their health." : "Registered services, their addresses and their health.";
  return html`
    <${PageHeader} title=${name || "Services"} about=${readable === prefix ? about : `${about} You may read only ${readable}.`}>
      ${name && html`<${Button} kind="quiet" icon="arrow-left" href=${linkTo("services")}>All services<//>`}
      <${CopyAsCurl} path="/v1/kv" options=${{ query: ranges[0] }} />
    <//>
    <${Loaded} state=${state}>${(/** @type {Catalog} */ catalog) => html`
      ${catalog.more && html`<${Notice} tone="warn" title="There are more instances than this page can show">
        <p>It shows the first ones by name. To see a service that is missing, add its name to the address: <code>#/services/NAME</code>.</p>
      <//>`}
      ${name ? html`<${ServiceDetail} key=${name} name=${name} catalog=${catalog} />` : html`<${ServiceList} catalog=${catalog} />`}
      <${Footnotes} catalog=${catalog} />
    `}<//>
  `;
}

/** What the page leaves out. @param {{ catalog: Catalog }} props */
const Footnotes = ({ catalog: { strayKeys, untimed } }) => html`
  ${untimed > 0 && html`<p class="dim small">
    For ${plural(untimed, "instance")}, this page knows only that the lease has not expired. A renewal may be overdue.
  </p>`}
  ${strayKeys > 0 && html`<p class="dim small">
    Keys in <a href=${folderLink(ROOT)}>${ROOT}</a> that are not named <code>${ROOT}NAME/INSTANCE</code> are left out: ${count(strayKeys)}.
  </p>`}
`;
