import { gzipSync } from 'node:zlib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { dashboardFile } from './files.ts';

test('all responses for an asset share one buffer for each encoding', () => {
  const compressed = gzipSync('the script');
  vi.stubGlobal('BUNDLED_DASHBOARD', JSON.stringify({ page: '', assets: { 'a.js': compressed.toString('base64') } }));
  onTestFinished(() => void vi.unstubAllGlobals());
  const body = (encoding: string) => dashboardFile('/ui/assets/a.js', encoding).body;
  expect([body('').toString(), body('gzip')]).toEqual(['the script', compressed]);
  expect(body('')).toBe(body('identity'));
  expect(body('gzip')).toBe(body('gzip, br'));
});
