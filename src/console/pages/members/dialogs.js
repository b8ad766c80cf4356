// The dialogs that change the cluster: adding a member and moving leadership.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { ask, problemOf, rephrase } from "../../core/api.js";
import { html } from "../../core/html.js";
import { Button, Dialog, Field, Form, FormDialog } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";

/** @typedef {{ onChange: () => void, onClose: () => void }} Callbacks */

/** @param {Callbacks} props */
export function AddMemberDialog({ onChange, onClose }) {
  const [name, setName] = useState("");
  const [peerUrl, setPeerUrl] = useState("");
  const [added, setAdded] = useState(/** @type {{ name: string, join: string } | null} */ (null));
  const options = { query: { name: name.trim(), peer_url: peerUrl.trim() } };
  const add = async () => {
    const request = ask("POST", "/v1/cluster/members", options);
    setAdded(await request.catch((error) => {
      const isAddressWrong = problemOf(error)?.parameter === "peer_url";
      throw isAddressWrong ? new Error(error.message.replace("`peer_url`", "The peer address"), { cause: error }) : error;
    }));
    onChange();
  };
  if (added) {
    return html`<${Dialog} key="added" wide title=${`Start ${added.name}`} onClose=${onClose}>
      <p>Run this on the new member's host. It works once, within a day, and is shown only now. Keep it secret: it gives access to all data.</p>
      <${Command} text=${added.join} label="Copy the join command" />
      <div class="row form-actions"><${Button} kind="primary" onClick=${onClose}>Done<//></div>
    <//>`;
  }
  const actions = html`<${Button} onClick=${onClose}>Cancel<//><${CopyAsCurl} method="POST" path="/v1/cluster/members" options=${options} />`;
  return html`<${Dialog} title="Add a member" onClose=${onClose}>
    <${Form} submit="Get the command" disabled=${!options.query.name || !options.query.peer_url} onSubmit=${add} actions=${actions}>
      <p>You get a command to run on its host. The member joins as a learner, and votes once it has caught up.</p>
      <${Field} label="Name" value=${name} onChange=${setName} required />
      <${Field} label="Peer address" value=${peerUrl} onChange=${setPeerUrl} required type="url" placeholder="http://10.0.0.4:2380"
        hint="Where the other members will reach it." />
    <//>
  <//>`;
}

/** @param {Callbacks & { member: import("./health.js").Member }} props */
export function MakeLeaderDialog({ member: { id, name }, onChange, onClose }) {
  const move = async () => {
    const request = ask("POST", "/v1/cluster/leader", { query: { to: id } });
    await rephrase(request, { timeout: `${name} did not take over in time. Check which member is the leader before you try again.` });
    toast(`${name} is now the leader.`);
    onChange();
  };
  return html`<${FormDialog} title=${`Make ${name} the leader?`} submit="Transfer leadership" onSubmit=${move} onClose=${onClose}>
    <p>The current leader transfers leadership to ${name}. Requests are briefly delayed during the transfer.</p>
  <//>`;
}
