import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { copyFile, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { bundle, CLIENT_COMMANDS } from '../../tools/bundle.ts';
import { skipUnless } from '../support/skip.ts';

/** The system Node.js, which is outdated on many hosts. */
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
  test('runs under any file name', async () => {
    expect((await run(process.execPath, [file, 'version'])).stdout).toMatch(/^ruche \d\S+ /);
    const installed = join(directory, 'ruche');
    await copyFile(file, installed);
    expect((await run(process.execPath, [installed, 'version'])).stdout).toMatch(/^ruche \d\S+ /);
  });

  test.each(CLIENT_COMMANDS)('has the command %s in its client program', async (name) => {
    expect((await run(process.execPath, [file, name, '--help'])).stdout).toContain(`Usage: ruche ${name} `);
  });

  test('has no import statements, which an older Node.js would reject before the version check runs', async () => {
    expect(await readFile(file, 'utf8')).not.toMatch(/^(import|export)[ {]/m);
  });

  test('contains only ASCII, because any other character doubles its memory use and slows startup', async () => {
    expect((await readFile(file)).findIndex((byte) => byte > 0x7f)).toBe(-1);
  });

  test('reports the required version on an older Node.js', async () => {
    const older = 'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"22.1.0"})';
    const { status, stdout, stderr } = await run(process.execPath, ['--import', older, file, 'daemon']);
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toMatch(/^ruche: needs Node\.js 24 or newer, and \S+ is 22\.1\.0: .*nodejs\.org.*\n$/);
  });

  const requiresSystemNode = skipUnless(existsSync(SYSTEM_NODE), `${SYSTEM_NODE} is not installed`);
  test('either runs or reports the required version on the system Node.js', requiresSystemNode, async () => {
    const { stdout, stderr } = await run(SYSTEM_NODE, [file, 'version']);
    expect(stdout + stderr).toMatch(/^ruche( \d\S+ |: needs Node\.js 24)/);
    expect(stderr).not.toContain('Error');
  });
});
