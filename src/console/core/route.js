// The address of a page: `#/PAGE/REST`. What `REST` means is up to the page.

/** @returns {{ page: string, rest: string }} */
export function currentRoute() {
  const [, page = "", rest = ""] = /^#\/([^/]*)\/?(.*)$/.exec(location.hash) ?? [];
  try {
    return { page, rest: decodeURIComponent(rest) };
  } catch {
    return { page, rest };
  }
}

/** @param {string} page */
export const linkTo = (page, rest = "") => `#/${page}${rest && `/${encodeURIComponent(rest)}`}`;

/** @param {string} page */
export const goTo = (page, rest = "") => void (location.hash = linkTo(page, rest));
