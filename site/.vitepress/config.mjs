import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitepress';
import { collectPages, ROOT, writeAgentFiles } from '../pages.mjs';

const read = (path) => readFileSync(join(ROOT, path), 'utf8');
const base = process.env.DOCS_BASE ?? '/';

/** The sidebar has the sections and links of docs/README.md. Only the first section starts expanded. */
const [startHere, ...otherSections] = read('docs/README.md')
  .split(/^## /m)
  .slice(1)
  .map((section, index) => ({
    text: section.split('\n', 1)[0],
    collapsed: index > 0,
    items: Array.from(section.matchAll(/^(?:-|\d+\.) \[(.+?)\]\((.+?)\)/gm), ([, text, link]) => ({
      text: text.replaceAll('`', ''),
      link: join('/docs', link).replace('README.md', ''),
    })),
  }));

/** Generates the same anchors as GitHub, so that one link works in both places. */
const slugify = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-');

export default defineConfig({
  title: 'Ruche',
  description: JSON.parse(read('package.json')).description,
  base,
  srcDir: collectPages(),
  outDir: join(ROOT, 'dist/site'),
  buildEnd: ({ outDir }) => writeAgentFiles(outDir, base),
  ignoreDeadLinks: 'localhostLinks',
  head: [['link', { rel: 'icon', href: `${base}logo.svg` }]],
  markdown: {
    anchor: { slugify },
    attrs: { disable: true },
    config: ({ renderer: { rules } }) => {
      // Vue would evaluate Go templates such as {{.Task.Slot}}.
      const render = rules.code_inline;
      rules.code_inline = (...args) => render(...args).replace('<code', '<code v-pre');
    },
  },
  themeConfig: {
    logo: '/logo.svg',
    search: { provider: 'local' },
    nav: [
      { text: 'Documentation', link: '/docs/' },
      { text: 'Examples', link: '/examples/' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: [
      startHere,
      {
        text: 'Learn about Ruche',
        items: [
          { text: 'Overview', link: '/' },
          { text: 'Tutorial', link: '/docs/tutorial' },
        ],
      },
      ...otherSections,
    ],
  },
});
