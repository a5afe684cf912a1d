import { expect, test } from 'vitest';
import { sourceFiles } from './imports.ts';

const production = sourceFiles('src').filter((file) => !file.isTest);
const definingFiles = production.filter((file) => /^export const \w+ = defineErrors\(/m.test(file.text));
const modules: Array<Record<string, { definitions?: object }>> = await Promise.all(
  definingFiles.map((file) => import(new URL(`../../${file.path}`, import.meta.url).pathname)),
);
const codes = modules.flatMap(Object.values).flatMap((exported) => Object.keys(exported.definitions ?? {}));

test('errors are defined only in files named errors.ts', () => {
  expect(definingFiles.map((file) => file.path).filter((path) => !path.endsWith('/errors.ts'))).toEqual([]);
});

test('error codes are unique across packages', () => {
  expect(codes).toContain('deadline-exceeded');
  expect(codes.filter((code, index) => codes.indexOf(code) !== index)).toEqual([]);
});

test('error codes have the format that other nodes accept', () => {
  expect(codes.filter((code) => !/^[a-z0-9-]{1,64}$/.test(code))).toEqual([]);
});

test('every error code is used', () => {
  const text = sourceFiles('src')
    .filter((file) => !file.path.endsWith('.test.ts'))
    .map((file) => file.text)
    .join('\n');
  const used = new Set(text.match(/(?<!^ {2})'[a-z0-9-]+'/gm));
  expect(codes.filter((code) => !used.has(`'${code}'`))).toEqual([]);
});

const commandLine = production.filter((file) => ['cli', 'client', 'migrate'].includes(file.packageName));

test('the command line and its client throw only coded errors', () => {
  expect(commandLine.filter((file) => file.text.includes('new Error(')).map((file) => file.path)).toEqual([]);
});

test("only the code that receives another program's errors searches their messages", () => {
  const search =
    /(\.message|messageOf\(\w+\))\.(includes|startsWith|endsWith|match)\(|\.test\((messageOf\(|[\w.]+\.message\))/;
  expect(production.filter((file) => search.test(file.text)).map((file) => file.path)).toEqual([
    'src/api/docker/proxy/networks.ts', // Docker Engine
    'src/engine/docker/connection-errors.ts', // Docker Engine
    'src/engine/docker/subpaths.ts', // Docker Engine
    'src/engine/embedded/runtime/start-probe.ts', // runc
    'src/volumes/backups/restic.ts', // restic
  ]);
});

test('decisions use the typed reasons of tasks and updates, not their texts', () => {
  const search = /\b(Message|Err)\??\.(includes|startsWith|endsWith|match)\(|\.(test|exec)\([\w.?]*\b(Message|Err)\b/;
  const files = [...production, ...sourceFiles('web')].filter((file) => !file.isTest && search.test(file.text));
  expect(files.map((file) => file.path)).toEqual([]);
});
