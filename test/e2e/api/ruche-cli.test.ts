import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { skipUnless } from '../../support/skip.ts';
import { prepareTls, SSHD, sshTransport, type Transport } from '../../support/transports.ts';

describe('the ruche CLI', skipUnless(existsSync(SSHD), `requires ${SSHD}`), () => {
  let directory: string;
  let fixture: DaemonFixture;
  let tls: Transport;
  let ssh: Transport;
  let initOutput: string;
  const options = (env: Transport['env']) => ({
    env: {
      DOCKER_HOST: `unix://${fixture.daemon.socket}`,
      DOCKER_CONFIG: directory,
      PATH: `${directory}:${process.env.PATH}`,
      ...env,
    },
  });
  const sh = (line: string, env = {}) => run('bash', ['--norc', '-c', line], options(env));
  const ok = (line: string, env = {}) => succeed('bash', ['--norc', '-c', line], options(env));
  const writeScript = (name: string, line: string) =>
    writeFile(join(directory, name), `#!/bin/sh\n${line}\n`, { mode: 0o700 });
  const RUCHE = `exec ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"`;

  async function expectExec(env: Transport['env']): Promise<void> {
    const result = await sh(`seq 300000 | ruche exec web sh -c 'wc -l; exit 5'`, env);
    expect(result).toEqual({ status: 5, stdout: '300000\n', stderr: '' });
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-cli-'));
    await writeScript('ruche', RUCHE);
    const { flags, at } = await prepareTls(directory);
    fixture = await createDaemonFixture('embedded', { flags });
    const { daemon } = fixture;
    tls = at(Number(await waitFor('the port is logged', async () => /tcp:\/\/[\d.]+:(\d+)/.exec(daemon.output)?.[1])));
    ssh = await sshTransport(directory, daemon.socket);
    initOutput = await ok(`ruche init --listen-addr ${daemon.address} --advertise-addr ${daemon.address}`);
    await ok('docker service create -q --no-resolve-image --stop-signal KILL --name web busybox sleep 999');
  });
  afterAll(async () => {
    await ssh?.close?.();
    await fixture?.dispose();
    await rm(directory, { recursive: true });
  });

  test('follows DOCKER_HOST over TLS and SSH', async () => {
    await expectExec(tls.env);
    await expectExec(ssh.env);
  });

  test('follows the contexts that the docker CLI creates', async () => {
    const files = ['ca', 'cert', 'key'].map((name) => `${name}=${directory}/${name}.pem`);
    await ok(`docker context create secure --docker host=${tls.env.DOCKER_HOST},${files.join(',')}`);
    await expectExec({ DOCKER_HOST: '', DOCKER_CONTEXT: 'secure' });
    await ok(
      `docker context create far --docker host=ssh://root@node${fixture.daemon.socket} && docker context use far`,
    );
    await expectExec({ DOCKER_HOST: '' });
  });

  test('reaches an SSH host that has no docker CLI', async () => {
    await mkdir(join(directory, 'bare'));
    await writeScript('bare/ruche', RUCHE);
    await writeScript('bare/ssh', `for last; do :; done; exec ${directory}/ssh node "PATH=${directory}/bare; $last"`);
    await expectExec({ ...ssh.env, PATH: `${directory}/bare:${process.env.PATH}` });
  });

  test('rejects an untrusted server, and reports why SSH failed', async () => {
    expect((await sh('ruche exec web', { ...tls.env, DOCKER_CERT_PATH: '/none' })).stderr).toMatch(/certificate/);
    expect((await sh('ruche exec -H ssh://node/none web')).stderr).toMatch(/cannot reach the daemon.*\(.*\/none/s);
  });

  test('joins with the command that init prints, and leaves', async () => {
    const other = await Daemon.start({ engine: 'embedded' });
    onTestFinished(() => other.dispose());
    const env = { DOCKER_HOST: `unix://${other.socket}` };
    const command = `${/ruche join --token.*/.exec(initOutput)} --listen-addr ${other.address}`;
    const { NodeID, Role } = JSON.parse(await ok(`${command} --availability pause --json`, env));
    expect([Role, await ok(`docker node inspect -f {{.Spec.Availability}} ${NodeID}`)]).toEqual(['worker', 'pause']);
    expect(await ok('ruche leave', env)).toBe('This node left the swarm.');

    const { JoinTokens, Address } = JSON.parse(await ok('ruche join-token --json'));
    expect(await ok('ruche join-token -q worker')).toBe(JoinTokens.Worker);
    expect(await ok('ruche join-token manager')).toMatch(/^To add a manager.*\n\n {2}ruche join --token \S+ \S+$/);
    const asManager = `echo ${JoinTokens.Manager} | ruche join --token-file - --listen-addr ${other.address} ${Address}`;
    expect(await ok(asManager, env)).toBe('This node joined the swarm as a manager.');
    expect(await sh('ruche leave', env)).toMatchObject({ status: 1, stderr: expect.stringContaining('--force') });
    await ok('ruche leave --force', env);
  });

  test('completes service names in bash', async () => {
    const line = `ruche exec -H unix://${fixture.daemon.socket} `;
    const script = `source <(ruche completion bash); COMP_LINE='${line}' COMP_POINT=${line.length} _ruche; echo $COMPREPLY`;
    expect(await ok(script, { DOCKER_HOST: 'unix:///none' })).toBe('web');
  });
});
