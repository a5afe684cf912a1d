import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { sourceFiles } from './imports.ts';
import { allowedImports } from './rules.ts';

const page = readFileSync('docs/architecture.md', 'utf8');
const packages = readdirSync('src');

/** Returns the layer of each package in the page's table. The top layer is 1. */
function documentedLayers(): Map<string, number> {
  const layers = new Map<string, number>();
  let layer = 0;
  for (const [, title, name = ''] of page.matchAll(/^\| (\w+ )?\| `([\w-]+)` \|/gm)) {
    if (title !== undefined) layer++;
    layers.set(name, layer);
  }
  return layers;
}

test('the architecture page lists every package, and none may import from a higher layer', () => {
  const layers = documentedLayers();
  expect([...layers.keys()].sort()).toEqual(packages.toSorted());
  for (const [name, layer] of layers)
    for (const imported of allowedImports[name] ?? [])
      expect(layers.get(imported), `${name} imports ${imported}`).toBeGreaterThanOrEqual(layer);
});

/** Returns the row of each area of `control` in the page's picture. The top row is 0. */
function documentedAreas(): Map<string, number> {
  const section = page.slice(page.indexOf('## The areas of `control`'));
  const picture = section.split('```')[1] ?? '';
  const rows = picture.split('\n').filter((line) => line.startsWith('|'));
  return new Map(rows.flatMap((line, row) => (line.match(/\w+/g) ?? []).map((area) => [area, row] as const)));
}

function foldersIn(path: string): string[] {
  const entries = readdirSync(path, { withFileTypes: true });
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
}

test('the architecture page lists every folder of cli with its subfolders', () => {
  const section = page.split('\n## ').find((text) => text.startsWith('The folders of `cli`')) ?? '';
  for (const folder of foldersIn('src/cli')) {
    const row = section.split('\n').find((line) => line.startsWith(`| \`${folder}/\` |`)) ?? expect.unreachable(folder);
    const listed = row.match(/(?<=`)[\w-]+(?=`)/g) ?? [];
    expect(listed.toSorted(), folder).toEqual(foldersIn(`src/cli/${folder}`).sort());
  }
});

test('the architecture page lists every area of control with its folders', () => {
  const areas = foldersIn('src/control');
  expect([...documentedAreas().keys()].sort()).toEqual(areas.toSorted());
  for (const area of areas) {
    const row = page.split('\n').find((line) => line.startsWith(`| \`${area}/\` |`)) ?? '';
    const listed = row.match(/(?<=`)[\w-]+(?=`)/g) ?? [];
    expect(listed.toSorted(), area).toEqual(foldersIn(`src/control/${area}`).sort());
  }
});

test('an area of control imports only from the rows below it', () => {
  const rows = documentedAreas();
  const areaOf = (path: string) => /^src\/control\/([^/]+)\//.exec(path)?.[1] ?? '';
  const violations: string[] = [];
  for (const { path, imports, isTest } of sourceFiles('src/control')) {
    const ownRow = rows.get(areaOf(path));
    if (isTest || ownRow === undefined) continue;
    for (const imported of imports) {
      if (!imported.startsWith('src/control/') || areaOf(imported) === areaOf(path)) continue;
      // The files at the top of the package are above all areas, except for the errors.
      const isBelow = imported === 'src/control/errors.ts' || (rows.get(areaOf(imported)) ?? -1) > ownRow;
      if (!isBelow) violations.push(`${path} imports ${imported}`);
    }
  }
  expect(violations).toEqual([]);
});

test('the source paths on the architecture page exist', () => {
  const pattern = new RegExp(`(?<=\`(?:src/)?)(?:${packages.join('|')})/[\\w./-]+(?=\`)`, 'g');
  const paths = page.match(pattern) ?? expect.unreachable('no paths');
  expect(paths.filter((path) => !existsSync(`src/${path}`))).toEqual([]);
});

test('the architecture page lists every folder of model, below the folders that import it', () => {
  const section = page.split('## The folders of `model`')[1]?.split('\n## ')[0] ?? '';
  const listed: string[] = section.match(/(?<=^\| `)[\w-]+(?=\/` \|)/gm) ?? [];
  expect(listed.toSorted()).toEqual(foldersIn('src/model').sort());
  const rowOf = (path: string) => listed.indexOf(/^src\/model\/([^/]+)\//.exec(path)?.[1] ?? '');
  const upward = sourceFiles('src/model')
    .filter(({ isTest }) => !isTest)
    .flatMap(({ path, imports }) => imports.map((imported) => ({ path, imported })))
    .filter(({ path, imported }) => rowOf(imported) >= 0 && rowOf(imported) < rowOf(path));
  expect(upward).toEqual([]);
});
