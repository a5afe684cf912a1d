import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { overlayUnsupportedReason } from '../overlay-support.ts';

test('overlay networks require root and nft on the search path', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-path-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = `/nowhere:${directory}`;
  expect(overlayUnsupportedReason(0, path)).toBe('nft is not installed');
  await writeFile(join(directory, 'nft'), '', { mode: 0o755 });
  expect(overlayUnsupportedReason(0, path)).toBeUndefined();
  expect(overlayUnsupportedReason(1000, path)).toBe('the daemon is not running as root');
});

test("searches the path that tools are run with, not the daemon's PATH", async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-path-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('PATH', directory);
  const before = overlayUnsupportedReason(0);
  await writeFile(join(directory, 'nft'), '', { mode: 0o755 });
  expect(overlayUnsupportedReason(0)).toBe(before);
});
