import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { AREAS, areaOf, isNamedBy } from '../../tools/test-areas.ts';
import { describeCost, readCosts, totalCost } from '../../tools/test-costs.ts';
import { CORE, CORE_BUDGET } from '../../tools/test-gate.ts';
import { allSuites, soakOnlySuites, testsOfSuite } from '../../tools/test-suites.ts';

const tests = allSuites.filter((suite) => !soakOnlySuites.includes(suite)).flatMap(testsOfSuite);
const beginnings = AREAS.flatMap((area) => area.tests);

test('the recorded cost of the core is within its budget', () => {
  const costs = readCosts();
  const advice = `The core in tools/test-gate.ts costs ${describeCost(CORE, costs)}. Make one of its files cheaper.`;
  expect(totalCost(CORE, costs), advice).toBeLessThanOrEqual(CORE_BUDGET);
});

test('the core consists of tests of the full tier', () => {
  expect(CORE.filter((file) => !tests.includes(file))).toEqual([]);
});

test('the core has a test for each promise of the README', () => {
  const [, section = ''] = /^## What Ruche promises\n(.*?)^## /ms.exec(readFileSync('README.md', 'utf8')) ?? [];
  const promises = section.split(/^\d+\. /m).slice(1);
  expect(promises).not.toEqual([]);
  expect(promises.filter((promise) => !CORE.some((file) => promise.includes(`(${file})`)))).toEqual([]);
});

test('tools/test-areas.ts has an area for each package and each area of control', () => {
  const folders = globSync(['src/*', 'src/control/*']).filter((path) => statSync(path).isDirectory());
  expect(folders.filter((folder) => folder !== 'src/control' && areaOf(`${folder}/`) === undefined)).toEqual([]);
});

test('tools/test-areas.ts has an area for each test', () => {
  expect(tests.filter((name) => !isNamedBy(beginnings, name))).toEqual([]);
});

test('tools/test-areas.ts names only folders and tests that exist', () => {
  expect(AREAS.flatMap((area) => area.folders).filter((folder) => !existsSync(folder))).toEqual([]);
  expect(beginnings.filter((beginning) => !tests.some((name) => isNamedBy([beginning], name)))).toEqual([]);
});
