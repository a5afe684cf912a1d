import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { HostEngines } from './directories.ts';
import { openMarkFiles } from './mark-files.ts';

const mark = { ID: 'record', Name: 'data', Generation: 1, IsRequired: true, Fingerprint: 'first' };

async function openWithMark() {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-marks-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const marks = await openMarkFiles({} as HostEngines, directory);
  await marks.write(mark);
  const [name = ''] = await readdir(directory);
  return { marks, file: join(directory, name) };
}

test('names a mark that was too new at the start, until it is moved away', async () => {
  const { marks, file } = await openWithMark();
  await writeFile(file, JSON.stringify({ ...mark, version: 2 }));
  expect(await marks.readAll()).toEqual([]);
  expect(marks.findRefusal?.()).toContain(`${file} has format version 2`);
  await rm(file);
  expect(marks.findRefusal?.()).toBeUndefined();
});

test('names a mark that is damaged later, until it is read again after a repair', async () => {
  const { marks, file } = await openWithMark();
  const original = await readFile(file);
  await writeFile(file, '{');
  await expect(marks.read('data')).rejects.toThrow('is damaged');
  expect(marks.findRefusal?.()).toContain(`${file} is damaged`);
  await writeFile(file, original);
  expect(await marks.read('data')).toEqual(mark);
  expect(marks.findRefusal?.()).toBeUndefined();
});
