import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { allowedImports } from './rules.ts';

const page = readFileSync('docs/architecture.md', 'utf8');
const packages = readdirSync('src');

/** Returns the layer of each package in the page's table. The top layer is 1. */
function documentedLayers(): Map<string, number> {
  const layers = new Map<string, number>();
  let layer = 0;
  for (const [, title, name = ''] of page.matchAll(/^\| (\w+ )?\| `(\w+)` \|/gm)) {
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

test('the source paths on the architecture page exist', () => {
  const pattern = new RegExp(`(?<=\`(?:src/)?)(?:${packages.join('|')})/[\\w./-]+(?=\`)`, 'g');
  const paths = page.match(pattern) ?? expect.unreachable('no paths');
  expect(paths.filter((path) => !existsSync(`src/${path}`))).toEqual([]);
});
