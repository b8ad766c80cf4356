// Plays the user for tests/system/oidc.sh: opens the device flow's verification page, logs in and gives consent.
// usage: node confirm.mjs URL NAME
const [start, name] = process.argv.slice(2);
const cookies = new Map();

/** Fetches a page with the cookies from earlier responses, and follows redirects. */
async function open(url, form) {
  for (let request = { url, form }; ; ) {
    const answer = await fetch(request.url, {
      method: request.form ? 'POST' : 'GET',
      body: request.form && new URLSearchParams(request.form),
      headers: { cookie: [...cookies].map((pair) => pair.join('=')).join('; ') },
      redirect: 'manual',
    });
    for (const cookie of answer.headers.getSetCookie()) {
      const [key, ...value] = cookie.split(';')[0].split('=');
      cookies.set(key, value.join('='));
    }
    const next = answer.headers.get('location');
    if (!next) return { url: request.url, text: await answer.text() };
    request = { url: new URL(next, request.url).href };
  }
}

const typed = { login: name, password: 'any' };
let page = await open(start);
for (let step = 0; step < 6 && !page.text.includes('Sign-in Success'); step++) {
  const action = /<form[^>]* action="([^"]*)"/.exec(page.text)?.[1];
  if (!action) break;
  const fields = [...page.text.matchAll(/<input([^>]*)>/g)].map(([, input]) => {
    const key = /name="([^"]*)"/.exec(input)?.[1];
    return [key, typed[key] ?? /value="([^"]*)"/.exec(input)?.[1] ?? ''];
  });
  page = await open(new URL(action.replaceAll('&amp;', '&'), page.url).href, fields.filter(([key]) => key));
}
if (!page.text.includes('Sign-in Success')) {
  console.error(page.text);
  process.exitCode = 1;
}
