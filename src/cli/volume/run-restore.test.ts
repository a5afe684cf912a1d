import { globSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../test/support/json-server.ts';
import { runRestoreStep } from './run-restore.ts';

test('a step that would replace the data of a service says so, and does not start without an answer', async () => {
  let requests = 0;
  const daemon = await serveJson(() => {
    requests++;
    const Volumes = [{ Name: 'keys', Exists: true }];
    return { NodeID: 'n1', Hostname: 'node1', Volumes, Services: ['vault_db'], Warnings: [], NeedsConfirmation: true };
  });
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  await expect(runRestoreStep(daemon, { Snapshots: ['s1'] }, () => false)).rejects.toThrow('--yes');
  expect(write.mock.calls.join('')).toMatch(/replaces the data in volume keys.*stops vault_db/s);
  expect(requests).toBe(1);
});

test('no command confirms an operation or a plan on behalf of its user', () => {
  const files = globSync('src/cli/**/*.ts').filter((file) => !file.endsWith('.test.ts'));
  expect(files.filter((file) => /\b(Confirmed|yes): true\s*[,}]/.test(readFileSync(file, 'utf8')))).toEqual([]);
});
