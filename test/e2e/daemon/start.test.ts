import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { until } from '../../support/command.ts';

test('ruche start says how to reach the daemon, tells systemd, logs nothing that is as it should be, and ends at Ctrl-C', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-start-'));
  const at = (name: string) => join(directory, name);
  const flags = ['--state', at('state'), '--run', at('run'), '--socket', at('run/ruche.sock')];
  const notify = `#!/bin/sh\ntest -S ${at('run/ruche.sock')} && echo "$@" > "$NOTIFY_SOCKET"\n`;
  await writeFile(at('systemd-notify'), notify, { mode: 0o755 });
  const env = { ...process.env, NOTIFY_SOCKET: at('told'), PATH: `${directory}:${process.env.PATH}` };
  const started = spawn(process.execPath, ['dist/ruche.mjs', 'start', ...flags], { env });
  const ended = once(started, 'close');
  let shown = '';
  started.stdout.on('data', (text) => {
    shown += String(text);
  });
  let logged = '';
  started.stderr.on('data', (text) => {
    logged += String(text);
  });
  await until('it says that it runs', async () => shown.includes('Ctrl-C'));
  expect(shown).toContain(`\n  export DOCKER_HOST=unix://${at('run/ruche.sock')}\n`);
  expect(shown).toContain(`\n  docker context create ruche --docker host=unix://${at('run/ruche.sock')}\n`);
  expect(shown).toContain('\nThen: docker swarm init\n');
  await until(
    'systemd is told',
    async () => existsSync(at('told')) && readFileSync(at('told'), 'utf8') === '--ready\n',
  );
  const modeOf = async (name: string) => (await stat(at(name))).mode & 0o777;
  expect([await modeOf('state'), await modeOf('run/ruche.sock')]).toEqual([0o700, 0o660]);
  started.kill('SIGINT');
  expect((await ended)[0]).toBe(0);
  expect(logged).toBe('');
  await rm(directory, { recursive: true });
});
