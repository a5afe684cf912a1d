import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { ContainerId } from '../../../model/index.ts';
import { FileWorker } from '../host/file-worker.ts';
import { Journal } from './journal.ts';

test('quarantines the same container repeatedly without overwriting earlier copies', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-journal-'));
  const files = new FileWorker();
  const journal = new Journal(directory, files);
  const id = 'a'.repeat(64) as ContainerId;
  for (const word of ['first', 'second', 'third']) {
    mkdirSync(journal.bundle(id));
    writeFileSync(join(journal.bundle(id), word), '');
    expect(readdirSync(await journal.quarantine(id))).toEqual([word]);
  }
  expect(await journal.readAll()).toEqual([]);
  await files.close();
  rmSync(directory, { recursive: true });
});
