// Checks that docs/design/bundled-software.md lists everything that Ruche ships or pins, so that a release checks its advisories.
import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const page = readFileSync('docs/design/bundled-software.md', 'utf8');
const manifest: Record<'dependencies' | 'optionalDependencies', Record<string, string>> = JSON.parse(
  readFileSync('package.json', 'utf8'),
);

/** The examples build the images with this prefix themselves. */
const OWN_IMAGE_PREFIX = 'ippontrain/';

/** Returns the distinct values of the pattern's first group, sorted. */
function captures(text: string, pattern: RegExp): string[] {
  return [...new Set([...text.matchAll(pattern)].map((match) => match[1] ?? ''))].sort();
}

function readFiles(patterns: string[]): string {
  return globSync(patterns)
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n');
}

/** Returns the text from a heading of the page to the next heading. */
function section(title: string): string {
  return page.split(/^#+ /m).find((text) => text.startsWith(`${title}\n`)) ?? '';
}

test('the page lists the pinned version of every packaged program', () => {
  const pinned = new Set([
    ...captures(readFiles(['tools/package/*.ts']), /\bversion: '(\d[^']*)'/g),
    ...Object.values(manifest.optionalDependencies),
  ]);
  const listed = captures(section('Packaged programs'), /^\|[^|]+\| (\d\S*) \|/gm);
  expect(listed).toEqual([...pinned].sort());
});

test('the page lists every runtime dependency', () => {
  const listed = captures(section('Libraries'), /`([^`]+)`(?=,| \|)/g);
  expect(listed).toEqual(Object.keys(manifest.dependencies).sort());
});

test('the page lists every image whose tag names more than a major version', () => {
  const examples = readFiles(['README.md', '{docs,examples,recipes,skills}/**/{*.md,*.yaml,*.yml,Dockerfile}']);
  const pinned = captures(examples, /(?:image: |--image |FROM )(\S+:v?\d+\.\d[\w.-]*)/g);
  const listed = captures(section('Images in the examples'), /^\| `([^`]+)`/gm);
  expect(listed).toEqual(pinned.filter((image) => !image.startsWith(OWN_IMAGE_PREFIX)));
});
