// A local identity provider for tests/system/oidc.sh. It accepts any name and password. Only ann is in the group
// `platform`. usage: node provider.mjs PORT TOKEN-SECONDS
import Provider from 'oidc-provider';

const [port, seconds] = process.argv.slice(2).map(Number);
const issuer = `http://127.0.0.1:${port}`;

const provider = new Provider(issuer, {
  clients: [
    {
      client_id: 'tenure',
      application_type: 'native',
      token_endpoint_auth_method: 'none',
      grant_types: ['urn:ietf:params:oauth:grant-type:device_code', 'refresh_token'],
      response_types: [],
      redirect_uris: [],
    },
  ],
  scopes: ['openid', 'offline_access', 'profile', 'groups'],
  claims: { openid: ['sub'], profile: ['preferred_username'], groups: ['groups'] },
  // Put the claims in the ID token, because members read them from there and do not call the userinfo endpoint.
  conformIdTokenClaims: false,
  features: { deviceFlow: { enabled: true }, devInteractions: { enabled: true } },
  ttl: { IdToken: seconds, AccessToken: seconds, DeviceCode: 60, Grant: 600, Interaction: 60, RefreshToken: 600, Session: 600 },
  findAccount: (_context, id) => ({
    accountId: id,
    claims: () => ({ sub: id, preferred_username: id, groups: id === 'ann' ? ['platform'] : ['others'] }),
  }),
});

provider.listen(port, '127.0.0.1', () => console.log(issuer));
