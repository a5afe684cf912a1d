import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';

test('the daemon notifies systemd, logs no warning on success, and exits on Ctrl-C', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-start-'));
  const pathTo = (name: string) => join(directory, name);
  const flags = ['--state', pathTo('state'), '--run', pathTo('run'), '--socket', pathTo('run/ruche.sock')];
  const notify = `#!/bin/sh\ntest -S ${pathTo('run/ruche.sock')} && echo "$@" > "$NOTIFY_SOCKET"\n`;
  await writeFile(pathTo('systemd-notify'), notify, { mode: 0o755 });
  const env = { ...process.env, NOTIFY_SOCKET: pathTo('notified'), PATH: `${directory}:${process.env.PATH}` };
  const started = spawn(process.execPath, ['dist/ruche.mjs', 'daemon', '--log-level', 'warn', ...flags], { env });
  const exited = once(started, 'close');
  let stderr = '';
  started.stderr.on('data', (text) => {
    stderr += String(text);
  });
  await waitFor(
    'systemd is notified',
    async () => existsSync(pathTo('notified')) && readFileSync(pathTo('notified'), 'utf8') === '--ready\n',
  );
  const modeOf = async (name: string) => (await stat(pathTo(name))).mode & 0o777;
  expect([await modeOf('state'), await modeOf('run/ruche.sock')]).toEqual([0o700, 0o660]);
  started.kill('SIGINT');
  expect((await exited)[0]).toBe(0);
  expect(stderr).toBe('');
  await rm(directory, { recursive: true });
});
