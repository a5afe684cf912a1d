import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ExecSession } from './session.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-session-'));
});
afterEach(() => rm(directory, { recursive: true }));

/** Creates a session that uses a shell script as runc. */
async function createSession(script: string, startTimeoutMs: number): Promise<ExecSession> {
  const runcPath = join(directory, 'runc');
  await writeFile(runcPath, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const streams = { tty: false, stdin: false, stdout: true, stderr: true };
  const runtime = { name: 'runc', path: runcPath, root: directory } as const;
  const target = { directory, runtime, containerId: 'c', program: 'true', oomScore: 0 };
  return new ExecSession({ ...target, startTimeoutMs, ...streams });
}

async function readOutput(session: ExecSession): Promise<string> {
  let text = '';
  for await (const { bytes } of session.stream().output) text += Buffer.from(bytes).toString();
  return text;
}

test('kills a hung runc and reports the timeout to the client', async () => {
  const session = await createSession('exec sleep 1000', 50);
  expect(await readOutput(session)).toBe(
    'OCI runtime exec failed: exec failed: runc did not start the process within 0.05 s: unknown\r\n',
  );
  expect(await session.exitCode).toBe(126);
});
