import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { AREAS, areaOf, isNamedBy } from '../../tools/test-areas.ts';
import { CORE, COSTLY_PROMISES } from '../../tools/test-gate.ts';
import { defaultSuites, isUnitFile, testsOfSuite } from '../../tools/test-suites.ts';

const tests = defaultSuites({ soak: false }).flatMap(testsOfSuite);
const beginnings = AREAS.flatMap((area) => area.tests);
const preferred = [...CORE, ...COSTLY_PROMISES];

test('tools/test-suites.ts names only files that exist', () => {
  expect(testsOfSuite('unit').filter((file) => !existsSync(file))).toEqual([]);
});

test('the core consists of tests of the full tier', () => {
  expect(preferred.filter((file) => !tests.includes(file))).toEqual([]);
});

test('the gate knows the test of each promise of the README', () => {
  const [, section = ''] = /^## What Ruche promises\n(.*?)^## /ms.exec(readFileSync('README.md', 'utf8')) ?? [];
  const promises = section.split(/^\d+\. /m).slice(1);
  expect(promises).not.toEqual([]);
  expect(promises.filter((promise) => !preferred.some((file) => promise.includes(`(${file})`)))).toEqual([]);
});

test('tools/test-areas.ts has an area for each package and each area of control', () => {
  const folders = globSync(['src/*', 'src/control/*']).filter((path) => statSync(path).isDirectory());
  expect(folders.filter((folder) => folder !== 'src/control' && areaOf(`${folder}/`) === undefined)).toEqual([]);
});

test('tools/test-areas.ts has an area for each end-to-end file and each suite of the simulator', () => {
  expect(tests.filter((name) => !isUnitFile(name) && !isNamedBy(beginnings, name))).toEqual([]);
});

test('tools/test-areas.ts names only folders and tests that exist', () => {
  expect(AREAS.flatMap((area) => area.folders).filter((folder) => !existsSync(folder))).toEqual([]);
  expect(beginnings.filter((beginning) => !tests.some((name) => isNamedBy([beginning], name)))).toEqual([]);
});
