// Says in words what a line of the audit log records.

/**
 * @typedef {{ operation: string, result: string, on?: Record<string, unknown>[], secrets?: Record<string, unknown>[],
 *   dry_run?: boolean, replayed?: boolean, changed?: boolean, follow_up?: boolean }} Line
 */

/** The past tense of each verb that does not simply end in -d or -ed. @type {Record<string, string>} */
const IRREGULAR = {
  write: "wrote", break: "broke", transfer: "transferred", read: "read", set: "set", take: "took", hold: "held", run: "ran",
  log: "logged", reset: "reset", apply: "applied", undo: "undid",
};

/**
 * What each operation does, beginning with its verb. Capitalised names are methods of etcd's API.
 * @type {Record<string, string>}
 */
const PHRASES = {
  "read a key": "kvGet kvHead",
  "read keys": "kvList Range RangeStream",
  "write a key": "kvPut Put",
  "patch a key": "kvPatch",
  "delete a key": "kvDelete",
  "delete keys": "kvDeleteRange DeleteRange",
  "import keys": "kvImport",
  "run a transaction": "txn Txn",
  "watch keys": "watch Watch",
  "read the history": "historyGet logGet diffGet",
  "revert keys": "revert",
  "apply a configuration": "apply",
  "undo a revision": "undo",
  "compact the history": "compact Compact",
  "erase the compacted history": "eraseStart",
  "check the progress of an erasure": "eraseGet",
  "view schemas": "schemaList",
  "read a counter": "counterGet",
  "add to a counter": "counterAdd",
  "list services": "serviceList serviceGet",
  "register an instance": "instanceRegister",
  "deregister an instance": "instanceDeregister",
  "start an instance's maintenance": "maintenanceStart",
  "end an instance's maintenance": "maintenanceEnd",
  "read a key's TTL": "ttlGet",
  "set a key's TTL": "ttlPut",
  "remove a key's TTL": "ttlDelete",
  "read a rate limit": "rateGet",
  "take from a rate limit": "rateTake",
  "reset a rate limit": "rateReset",
  "create a lease": "leaseGrant LeaseGrant",
  "list leases": "leaseList LeaseLeases",
  "read a lease": "leaseGet LeaseTimeToLive",
  "revoke a lease": "leaseRevoke LeaseRevoke",
  "renew a lease": "leaseKeepalive LeaseKeepAlive",
  "hold a lease": "leaseHold",
  "end an expired lease": "lease_expire",
  "list locks": "lockList",
  "view a lock": "lockGet lockClaimGet",
  "request a lock": "lockAcquire lockHold lockClaimPut Lock",
  "release a lock": "lockRelease Unlock",
  "break a lock": "lockBreak",
  "list semaphores": "semaphoreList",
  "view a semaphore": "semaphoreGet semaphoreClaimGet",
  "request a semaphore": "semaphoreAcquire semaphoreHold semaphoreClaimPut",
  "release a semaphore": "semaphoreRelease",
  "break a semaphore": "semaphoreBreak",
  "list elections": "electionList",
  "view an election": "electionGet electionClaimGet Leader",
  "watch an election": "electionObserve Observe",
  "campaign in an election": "electionCampaign electionHold Campaign",
  "campaign, or update a candidate's value": "electionProclaim",
  "update the leader's value": "Proclaim",
  "remove an election's leader": "electionBreak",
  "resign from an election": "electionResign Resign",
  "view the members": "clusterGet clusterStatusGet memberList memberGet MemberList",
  "add a member": "memberAdd MemberAdd",
  "edit a member": "memberPatch MemberUpdate",
  "remove a member": "memberRemove MemberRemove",
  "promote a member": "memberPromote MemberPromote",
  "replace a member": "memberReplace",
  "drain a member": "memberDrain",
  "cancel a drain": "memberDrainCancel",
  "view autopilot": "autopilotGet",
  "change autopilot's settings": "autopilotPatch",
  "run an autopilot step": "autopilot_step",
  "transfer leadership": "leaderMove groupLeaderMove MoveLeader",
  "view the groups": "groupList groupGet",
  "add a group": "groupAdd",
  "change a group's members": "groupPatch",
  "remove a group": "groupDelete",
  "check whether authentication is on": "authGet authWays AuthStatus",
  "turn authentication on or off": "authPut",
  "turn authentication on": "AuthEnable",
  "turn authentication off": "AuthDisable",
  "log in": "authLogin authOidc Authenticate",
  "log out": "authLogout",
  "check permissions": "authWhoami authCheck authWho",
  "view users": "userList userGet UserList UserGet",
  "create a user": "userAdd UserAdd",
  "change a user": "userPatch UserGrantRole UserRevokeRole",
  "change a password": "UserChangePassword",
  "reset root's password": "auth_reset_root",
  "delete a user": "userDelete UserDelete",
  "view guests": "guestList guestGet",
  "set a guest's roles": "guestPut",
  "remove a guest": "guestDelete",
  "view roles": "roleList roleGet RoleList RoleGet",
  "create a role": "roleAdd RoleAdd",
  "change a role": "rolePut rolePatch RoleGrantPermission RoleRevokePermission",
  "delete a role": "roleDelete RoleDelete",
  "list tokens": "tokenList",
  "create a token": "tokenAdd",
  "revoke a token": "tokenDelete",
  "view namespaces": "namespaceList namespaceGet",
  "create a namespace": "namespaceAdd",
  "change a namespace": "namespacePatch",
  "delete a namespace": "namespaceDelete",
  "move a namespace": "namespaceMove",
  "read the status": "statusGet Status",
  "view the activity": "topGet",
  "read the audit log": "auditList",
  "examine the cluster": "doctorGet",
  "read the state's hash": "hashGet Hash HashKV",
  "read the settings": "configGet",
  "change the log level": "logLevelPut",
  "view the alarms": "Alarm",
  "request defragmentation": "Defragment",
  "request a downgrade": "Downgrade",
  "download a backup": "snapshotGet Snapshot",
  "restore a backup": "restore",
  "view the backups": "backupsGet",
  "preview a restore": "backupsDryRun",
};

const PHRASE_OF = new Map(Object.entries(PHRASES).flatMap(([phrase, names]) => names.split(" ").map((name) => [name, phrase])));

/** Schemas and secret marks are keys, so a plain write or delete can change them. */
const RESERVED = [
  { prefix: "_tenure/schemas/", noun: "a schema", write: "set a schema", delete: "remove a schema" },
  { prefix: "_tenure/secrets/", noun: "a secret mark", write: "mark keys as secret", delete: "remove a secret mark" },
];

/** Claims are keys too, which a transaction can change. */
const CLAIM_NOUNS = { "_tenure/locks/": "a lock", "_tenure/semaphores/": "a semaphore", "_tenure/elections/": "an election" };

/** @param {Line} line */
function choosePhrase({ operation, on = [] }) {
  const phrase = PHRASE_OF.get(operation) ?? `call ${operation}`;
  const [verb] = phrase.split(" ");
  const names = on.map(({ key, prefix }) => String(key ?? prefix));
  const reserved = RESERVED.find(({ prefix }) => names.some((name) => name.startsWith(prefix)));
  const [, claim] = Object.entries(CLAIM_NOUNS).find(([prefix]) => names.some((name) => name.startsWith(prefix))) ?? [];
  if (!reserved) return verb === "run" && claim ? `${phrase} that involves ${claim}` : phrase;
  if (verb === "write" || verb === "patch") return reserved.write;
  if (verb === "delete") return reserved.delete;
  return ["run", "apply", "undo"].includes(verb) ? `${phrase} that involves ${reserved.noun}` : phrase;
}

/** @param {string} phrase */
const toPast = (phrase) => phrase.replace(/(^|, or )(\w+)/g, (_, before, verb) => before + (IRREGULAR[verb] ?? verb.replace(/e?$/, "ed")));

/**
 * Only a request that was done, and may have changed something, reads as if it had happened.
 * @param {Line} line
 */
function describeRequest(line) {
  const { result, dry_run, replayed, changed, follow_up } = line;
  const phrase = choosePhrase(line);
  if (result !== "done") return `Tried to ${phrase}${dry_run ? ", as a dry run" : ""}`;
  if (follow_up) return `Made a further change after the request to ${phrase}`;
  if (dry_run) return `Previewed a request to ${phrase}`;
  if (replayed) return `Repeated a request to ${phrase}`;
  if (changed === false) return `Tried to ${phrase}, which changed nothing`;
  return toPast(phrase).replace(/^./, (first) => first.toUpperCase());
}

/** A request has read the secrets that it returned, even if it was a dry run or failed. @param {Line} line */
export function describeOperation(line) {
  const sentence = describeRequest(line);
  if (!line.secrets?.length) return sentence;
  const secrets = line.secrets.length === 1 && !("prefix" in line.secrets[0]) ? "a secret" : "secrets";
  return sentence.startsWith("Read ") ? `Read ${secrets}` : `${sentence}, and read ${secrets}`;
}
