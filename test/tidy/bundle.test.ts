import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { copyFile, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { bundle } from '../../tools/bundle.ts';
import { skipUnless } from '../support/skip.ts';

/** The system's own, which is an older one on many machines. */
const SYSTEM_NODE = '/usr/bin/node';

let directory: string;
let file: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-bundle-'));
  file = join(directory, 'ruche.mjs');
  await bundle(file);
});
afterAll(() => rm(directory, { recursive: true }));

function run(node: string, args: readonly string[]): Promise<{ status: number; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(node, args, (error, stdout, stderr) => resolve({ status: Number(error?.code ?? 0), stdout, stderr }));
  });
}

describe('the bundle', () => {
  test('runs, under any name', async () => {
    expect((await run(process.execPath, [file, 'version'])).stdout).toMatch(/^ruche [0-9.]+ /);
    const installed = join(directory, 'ruche');
    await copyFile(file, installed);
    expect((await run(process.execPath, [installed, 'version'])).stdout).toMatch(/^ruche [0-9.]+ /);
  });

  test('has no import statement, which an older Node.js would check before anything can be said', async () => {
    expect(await readFile(file, 'utf8')).not.toMatch(/^(import|export)[ {]/m);
  });

  test('is ASCII: for any other character Node.js keeps all of it in twice the memory, and starts later', async () => {
    expect((await readFile(file)).findIndex((byte) => byte > 0x7f)).toBe(-1);
  });

  test('says on an older Node.js, in one sentence, which one it needs', async () => {
    const older = 'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"22.1.0"})';
    const { status, stdout, stderr } = await run(process.execPath, ['--import', older, file, 'daemon']);
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toMatch(/^ruche: needs Node\.js 24 or newer, and \S+ is 22\.1\.0: .*nodejs\.org.*\n$/);
  });

  const requiresSystemNode = skipUnless(existsSync(SYSTEM_NODE), `${SYSTEM_NODE} is not installed`);
  test('says so on the Node.js of the system, or runs', requiresSystemNode, async () => {
    const { stdout, stderr } = await run(SYSTEM_NODE, [file, 'version']);
    expect(stdout + stderr).toMatch(/^ruche( [0-9.]+ |: needs Node\.js 24)/);
    expect(stderr).not.toContain('Error');
  });
});
