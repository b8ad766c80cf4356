// A small OpenID Connect provider on loopback that offers the device flow, and requires PKCE. A test decides how each code ends.
import { createHash, generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

export const CLIENT_ID = "tenure";

export async function startIdentityProvider() {
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const flows = new Map();
  const server = createServer(async (request, response) => {
    const form = new URLSearchParams(await text(request));
    const body = routes[request.url]?.(form) ?? { error: "not_found" };
    response.writeHead(body.error ? 400 : 200, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const issuer = `http://127.0.0.1:${server.address().port}`;

  function signToken(claims) {
    const now = Math.floor(Date.now() / 1000);
    const parts = [{ alg: "ES256", kid: "one" }, { iss: issuer, aud: CLIENT_ID, iat: now, exp: now + 3600, ...claims }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${signed}.${sign("sha256", Buffer.from(signed), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
  }

  const provider = {
    issuer,
    /** The page that the user is told to open. */
    link: `${issuer}/activate`,
    countPolls: (code) => flows.get(code).polls,
    findScope: (code) => flows.get(code).scope,
    confirm: (code, claims) => (flows.get(code).answer = { id_token: signToken(claims) }),
    answerWithError: (code, error, description) => (flows.get(code).answer = { error, error_description: description }),
    close: () => server.close().closeAllConnections(),
  };
  const routes = {
    "/.well-known/openid-configuration": () => ({
      issuer,
      jwks_uri: `${issuer}/keys`,
      token_endpoint: `${issuer}/token`,
      device_authorization_endpoint: `${issuer}/device`,
      code_challenge_methods_supported: ["S256"],
    }),
    "/keys": () => ({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "one", alg: "ES256", use: "sig" }] }),
    "/device": (form) => {
      if (form.get("code_challenge_method") !== "S256") return { error: "invalid_request" };
      const code = `WDJB-${1000 + flows.size}`;
      flows.set(code, { polls: 0, scope: form.get("scope"), challenge: form.get("code_challenge"), answer: { error: "authorization_pending" } });
      return { device_code: code, user_code: code, verification_uri: provider.link, expires_in: 600, interval: 1 };
    },
    "/token": (form) => {
      const flow = flows.get(form.get("device_code"));
      flow.polls++;
      const challenge = createHash("sha256").update(form.get("code_verifier") ?? "").digest("base64url");
      return challenge === flow.challenge ? flow.answer : { error: "invalid_grant" };
    },
  };
  return provider;
}
