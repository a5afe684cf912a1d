import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { runCredentialHelper } from './credential-helper.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-helpers-'));
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await rm(directory, { recursive: true });
});

async function run(script: string, registry = 'example.com') {
  await writeFile(join(directory, 'docker-credential-test'), `#!/bin/sh\n${script}`, { mode: 0o755 });
  return await runCredentialHelper('test', registry, new AbortController().signal);
}

test('passes the server address on standard input, as the docker CLI does', async () => {
  const script = `printf '{"Username":"%s","Secret":"%s"}' "$1" "$(cat)"`;
  expect(await run(script)).toEqual({ username: 'get', password: 'example.com' });
  expect((await run(script, 'docker.io')).password).toBe('https://index.docker.io/v1/');
});

test('treats the secret of the user <token> as an identity token', async () => {
  expect(await run(`echo '{"Username":"<token>","Secret":"s"}'`)).toEqual({ username: '', identitytoken: 's' });
});

test("reports a helper's error, but never output that may contain a secret", async () => {
  await expect(run('echo credentials not found; exit 1')).rejects.toThrow('failed: credentials not found');
  await expect(run(`echo '{"Secret":"hunter2"}'; exit 1`)).rejects.toThrow(/failed: it exited with code 1$/);
  await expect(run('echo hunter2')).rejects.toThrow(
    /failed: its output is not a JSON object with Username and Secret$/,
  );
});

test('rejects a helper that is not installed, and a name with a path', async () => {
  const { signal } = new AbortController();
  await expect(runCredentialHelper('absent', 'example.com', signal)).rejects.toThrow("not on the daemon's PATH");
  await expect(runCredentialHelper('../sh', 'example.com', signal)).rejects.toThrow('its name is not valid');
});
