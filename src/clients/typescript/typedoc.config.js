// How REFERENCE.md is generated from the doc comments.

import { Converter } from 'typedoc';

/** Inherited members are described once, at their base. */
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

/** Markdown viewers number repeated headings differently, so links within the page would go astray. */
function dropAnchors(app) {
  app.renderer.on('endPage', (page) => {
    page.contents = page.contents.replace(/\[([^[\]]+)\]\(#[^)]*\)/g, '$1').replace(/<a id="[^"]*"><\/a> ?/g, '');
    // A heading with brackets would look like a link.
    page.contents = page.contents.replace(/\\\[(\w+)\\\]\(\)/g, 'Symbol.$1');
  });
}

export default {
  entryPoints: ['src/index.ts'],
  plugin: ['typedoc-plugin-markdown', dropInheritedMembers, dropAnchors],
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
