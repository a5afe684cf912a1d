import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { messageOf } from '../../base/index.ts';
import { LoopFile } from './loop-file.ts';

test('does not advise to repair or discard the file if no loop device can be set up', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-loop-file-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  // losetup fails for a file that does not exist, with or without root.
  const file = new LoopFile(directory);
  const message = await file.mount({ warn: () => undefined }).then(() => 'mounted', messageOf);
  expect(message).toContain('need a loop device');
  expect(message).not.toContain('btrfs check');
});
