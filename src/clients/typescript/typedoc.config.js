// TypeDoc settings for generating REFERENCE.md from the doc comments.

import { Converter } from 'typedoc';

/** Removes inherited members, so that each is documented only on the class or interface that declares it. */
function dropInheritedMembers(app) {
  app.converter.on(
    Converter.EVENT_RESOLVE_END,
    ({ project }) => {
      for (const reflection of Object.values(project.reflections)) {
        if (reflection.inheritedFrom) project.removeReflection(reflection);
      }
    },
    1000,
  );
}

/**
 * Removes anchors and links within the page. Markdown viewers number repeated headings differently, so such links could
 * point to the wrong section.
 */
function dropAnchors(app) {
  app.renderer.on('endPage', (page) => {
    page.contents = page.contents.replace(/\[([^[\]]+)\]\(#[^)]*\)/g, '$1').replace(/<a id="[^"]*"><\/a> ?/g, '');
    // Write `[asyncDispose]()` as `Symbol.asyncDispose`, because the brackets make the heading look like a link.
    page.contents = page.contents.replace(/\\\[(\w+)\\\]\(\)/g, 'Symbol.$1');
  });
}

/** Puts all entry points on one page. */
function mergeEntryPoints(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const entryPoint of [...project.children]) project.mergeReflections(entryPoint, project);
  });
}

export default {
  entryPoints: ['src/index.ts', 'src/testing.ts'],
  plugin: ['typedoc-plugin-markdown', mergeEntryPoints, dropInheritedMembers, dropAnchors],
  out: 'dist/reference',
  router: 'module',
  entryFileName: 'REFERENCE.md',
  readme: 'none',
  disableSources: true,
  excludeInternal: true,
  excludeExternals: true,
  hidePageHeader: true,
  useCodeBlocks: true,
  parametersFormat: 'table',
  propertiesFormat: 'table',
  skipErrorChecking: true,
  treatWarningsAsErrors: true,
};
