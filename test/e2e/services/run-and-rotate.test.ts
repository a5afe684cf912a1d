// `ruche run` and `ruche secret rotate`, used from outside by the operator of one stack.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { engineIndependent } from '../../support/skip.ts';

const RUCHE = `${process.execPath} ${resolve('dist/ruche.mjs')}`;
const IDLE = 'trap "exit 0" TERM; echo started; sleep 1000 & wait';

function composeFile(version: number): string {
  const common = { image: 'busybox', secrets: ['token'], environment: { VERSION: String(version) } };
  const update_config = { monitor: '2s' };
  const database = (node: string) => ({
    ...common,
    command: ['sh', '-c', `echo ${node} > /data/id; ${IDLE}`],
    volumes: [`${node}:/data`],
    configs: ['page'],
    deploy: { update_config, placement: { constraints: [`node.hostname==${node}`] } },
  });
  const command = ['sh', '-c', `grep -q broken /run/secrets/token && exit 1; ${IDLE}`];
  return JSON.stringify({
    services: {
      embedded: database('node2'),
      docker: database('node3'),
      web: { ...common, command, ports: ['8080:80'], deploy: { update_config } },
    },
    volumes: { node2: {}, node3: {} },
    secrets: { token: { file: './token' } },
    configs: { page: { content: 'page' } },
  });
}

describe('one-off tasks and rotations', requiresDockerd, () => {
  let swarm: LabSwarm;
  let directory: string;
  const asRoot = () => ({ DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });
  const asOperator = () => ({ DOCKER_CONFIG: join(directory, 'operator'), DOCKER_HOST: '', DOCKER_CONTEXT: 'ruche' });
  const shell = (line: string) => ['-c', `cd ${directory}; ${line}`];
  const sh = (line: string) => run('sh', shell(line), { env: asOperator() });
  const ok = (line: string, env: Record<string, string> = asOperator()) => succeed('sh', shell(line), { env });
  const runs = async () =>
    (await ok('docker service ls --format {{.Name}}')).split('\n').filter((name) => name.includes('-run-'));

  /** Starts a command that runs until it exits or the test ends. */
  function start(line: string) {
    const child = spawn('sh', ['-c', `exec ${line}`], { env: { ...process.env, ...asOperator() } });
    onTestFinished(() => void child.kill('SIGKILL'));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    return {
      child,
      result: once(child, 'close').then(([status]) => ({ status, output })),
      see: (text: string) => waitFor(`${line} prints ${text}`, async () => output.includes(text)),
    };
  }

  async function deploy(version: number): Promise<string> {
    await writeFile(join(directory, 'compose.yaml'), composeFile(version));
    return ok(`${RUCHE} deploy --name shop --yes`);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-run-'));
    await writeFile(join(directory, 'token'), 'one');
    await writeFile(join(directory, 'password'), 'correct horse battery\n');
    await writeFile(join(directory, 'data'), randomBytes(20_000_000));
    swarm = await LabSwarm.up('run-and-rotate', { managers: 1, workers: 2, heartbeat: 'long' }, '--separate-images');
    await swarm.switchToDockerEngine('node3');
    const fingerprint = /sha256:\w+/.exec(await ok(`${RUCHE} endpoint enable 2>&1`, asRoot()))?.[0];
    await ok(`${RUCHE} user create alice --role operator --stack shop --password-file password`, asRoot());
    const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`;
    const login = `${RUCHE} login ${url} --fingerprint ${fingerprint} -u alice --password-file password`;
    await waitFor('the login', async () => (await sh(login)).status === 0);
    await deploy(1);
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  describe.each([
    ['embedded', 'node2'],
    ['docker', 'node3'],
  ])('ruche run on the %s engine', (key, node) => {
    test("has the service's environment, files, volume and network, and the command's exit status", async () => {
      const script =
        'echo $VERSION $A $PWD $(cat /run/secrets/token /page /data/id); nslookup web. >/dev/null && echo found >&2; exit 9';
      const result = await sh(`${RUCHE} run -e 'A={{b}}' -w /tmp shop_${key} sh -c '${script}'`);
      expect(result).toMatchObject({ status: 9, stdout: `1 {{b}} /tmp onepage${node}\n` });
      expect(result.stderr).toContain('found');
      expect(await runs()).toEqual([]);
    });

    test('passes piped input, and delivers all output to a slow reader', async () => {
      await ok(`${RUCHE} run shop_${key} cat < data | (sleep 8; cat) | cmp - data`);
      expect(await sh(`${RUCHE} run shop_${key} head -c 3 /page < data`)).toMatchObject({ status: 0, stdout: 'pag' });
    });

    test('has a terminal of the right size', async () => {
      const session = start(`script -qec 'stty rows 30 cols 90; ${RUCHE} run shop_${key} sh' /dev/null`);
      await session.see('/ #');
      session.child.stdin.write('until stty size | grep 30; do sleep 1; done; exit 4\n');
      expect(await session.result).toMatchObject({ status: 4, output: expect.stringContaining('30 90') });
    });

    test('suggests the full name of a service that is named without its stack', engineIndependent(key), async () => {
      for (const command of ['run', 'exec', 'explain', 'logs', 'history', 'rollout status']) {
        const { status, stderr } = await sh(`${RUCHE} ${command} ${key}`);
        const expected = [command, command === 'run' ? 125 : 1, expect.stringContaining(`Did you mean shop_${key}?`)];
        expect([command, status, stderr]).toEqual(expected);
      }
    });

    test('reports a command that cannot start', async () => {
      const { status, stderr } = await sh(`${RUCHE} run shop_${key} no-such-program`);
      expect([status, stderr]).toEqual([125, expect.stringMatching(/did not run to its end.*no-such-program/)]);
      expect(stderr).not.toContain('Waiting for the manager');
    });

    test('fails if the cluster stops the command, although that exits with 0', engineIndependent(key), async () => {
      const session = start(`${RUCHE} run shop_${key} sh -c '${IDLE}'`);
      await session.see('started');
      await ok(`docker service rm ${await runs()}`);
      expect(await session.result).toMatchObject({ status: 125, output: expect.stringContaining('it was removed') });
    });
  });

  test('a run gets no traffic, is no change of its stack, and is removed after its client is killed', async () => {
    const session = start(`${RUCHE} run shop_web sh -c 'httpd -p 80 -h /run/secrets; ${IDLE}'`);
    await session.see('started');
    const [name] = await runs();
    const format = '{{index (index .NetworksAttachments 0).Addresses 0}}';
    const [address] = (await ok(`docker inspect -f '${format}' $(docker service ps -q ${name})`, asRoot())).split('/');
    const probe = `for host in web web shop_web tasks.shop_web ${address}; do wget -qO- $host/token || echo refused; done`;
    expect((await sh(`${RUCHE} exec shop_embedded sh -c '${probe}'`)).stdout).toBe(`${'refused\n'.repeat(4)}one`);
    expect(await deploy(1)).toContain('is unchanged');
    session.child.kill('SIGKILL');
    await waitFor('the run is removed', async () => (await runs()).length === 0);
  });

  test('an interrupted client removes its run', async () => {
    const session = start(`${RUCHE} run shop_web sh -c '${IDLE}'`);
    await session.see('started');
    session.child.kill('SIGINT');
    expect([(await session.result).status, await runs()]).toEqual([130, []]);
  });

  test('a rotation outlasts an unchanged file and a rollback, but not an edited file', async () => {
    const token = () => ok(`${RUCHE} exec shop_docker cat /run/secrets/token`);
    await ok(`printf rotated | ${RUCHE} secret rotate shop_token -`);
    expect(await token()).toBe('rotated');
    expect(await deploy(1)).toMatch(/keeps the content of its rotation.*is unchanged/s);
    await deploy(2);
    await ok(`${RUCHE} stack rollback shop 1`);
    expect([await token(), await ok('docker secret ls --format {{.Name}}')]).toEqual(['rotated', 'shop_token.v2']);
    await writeFile(join(directory, 'token'), 'edited');
    await deploy(1);
    expect(await token()).toBe('edited');
  });

  test('a rotation that a service does not survive is rolled back, and exits with 1', async () => {
    const { status, stdout } = await sh(`printf broken | ${RUCHE} secret rotate shop_token -`);
    expect([status, stdout]).toEqual([
      1,
      expect.stringContaining('the old value of the secret shop_token is still in use'),
    ]);
    for (const key of ['web', 'docker'])
      expect(await ok(`${RUCHE} exec shop_${key} cat /run/secrets/token`)).toBe('edited');
    expect(await deploy(1)).toContain('is unchanged');
  });
});
