// Services start and stop as under Compose. The tests of one engine share a stack, and build on each other.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { engineIndependent } from '../../support/skip.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const LONG = { timeout: TEST_TIMEOUT_MS };
const POLL = { timeout: 120_000, interval: 1_000 };
const SERVE = 'echo $$VERSION > /tmp/index.html; httpd -p 5000 -h /tmp; sleep 9999 & wait';
const LONG_NAME = 'nightly.consumer-of-the-queue-for-invoices-and-reminders';

let swarm: LabSwarm;
let directory: string;

const options = () => ({ env: { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` }, timeoutMs: 300_000 });
const ruche = (line: string) => run(process.execPath, ['dist/ruche.mjs', ...line.split(' ')], options());

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-startup-'));
  swarm = await LabSwarm.up(`startup-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  await swarm.switchToDockerEngine('node2');
}, LONG.timeout);
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

describe.each([
  ['embedded', 'node1'],
  ['docker', 'node2'],
])('on the %s engine', LONG, (engine, host) => {
  const stack = `${engine}-shop`;
  const docker = async (line: string) =>
    (await succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...line.split(' ')])).trim();
  const containerOf = (key: string) => docker(`ps -q --filter label=com.docker.swarm.service.name=${stack}_${key}`);
  const linesOf = async (name: string) => (await readFile(join(directory, engine, name), 'utf8')).trim().split('\n');
  const shell = (script: string) => ['sh', '-c', script];

  /** Returns a service that records its starts and stops in a file, and that exits with 0 on the stop signal. */
  const service = (log: string, script: string, keys: object = {}) => ({
    image: 'busybox',
    command: shell(`trap 'echo stop >> /out/${log}; exit 0' TERM; echo start >> /out/${log}; ${script}`),
    volumes: [`${join(directory, engine)}:/out:rprivate`],
    networks: ['shop.lan'],
    deploy: { placement: { constraints: [`node.hostname==${host}`] } },
    ...keys,
  });

  const project = (VERSION: string, postStart = 'sleep 2; echo $$PWD $$WORD >> /out/web') => ({
    store: service('store', `sleep 15; ${SERVE}`, {
      healthcheck: { test: 'wget -q -O /dev/null http://store:5000/', interval: '1s', retries: 3 },
    }),
    db: service('db', `sleep 35; ${SERVE}`),
    app: service('app', `wget -q -O /dev/null http://db:5000/ || exit 1; ${SERVE}`, {
      restart: 'always',
      depends_on: ['db'],
    }),
    [LONG_NAME]: service('seed', 'true', { depends_on: ['db'] }),
    web: service('web', SERVE, {
      environment: { VERSION },
      healthcheck: { test: 'true', interval: '1h' },
      post_start: [
        { command: shell('test $$(id -u) = 1234'), user: '1234' },
        { command: shell(postStart), working_dir: '/tmp', environment: { WORD: 'hook' } },
      ],
      pre_stop: [{ command: shell('sleep 4; wget -q -O - http://web:5000/ http://tasks.web:5000/ >> /out/web') }],
    }),
  });

  async function deploy(services: object) {
    const file = join(directory, 'compose.yaml');
    await writeFile(file, JSON.stringify({ services, networks: { 'shop.lan': { internal: true } } }));
    const { status, stdout, stderr } = await ruche(`deploy --name ${stack} --yes --pull never --timeout 2m -f ${file}`);
    return { status, output: stdout + stderr };
  }

  test('slow services are not interrupted, an application waits for its database, and a set-up service runs once', async () => {
    const { status, output } = await deploy(project('v1'));
    expect(status, output).toBe(0);
    for (const log of ['store', 'db', 'seed']) expect(await linesOf(log), log).toEqual(['start']);
    expect((await ruche('status')).stdout).not.toContain('nightly');
  });

  test('pre_stop runs while the task has its name and its traffic, and post_start before it is ready', async () => {
    const { status, output } = await deploy(project('v2'));
    expect(status, output).toBe(0);
    expect(await linesOf('web')).toEqual(['start', '/tmp hook', 'v1', 'v1', 'stop', 'start', '/tmp hook']);
    expect(await linesOf('seed')).toEqual(['start']);
  });

  test('a failed post_start hook fails the release', engineIndependent(engine), async () => {
    const output = expect.stringContaining('the post_start hook failed: the command exited with code 3: no license');
    expect(await deploy(project('v3', 'echo no license; exit 3'))).toEqual({ status: 1, output });
  });

  test(
    'a server that was stopped or became unhealthy is replaced, although it exits with 0',
    engineIndependent(engine),
    async () => {
      await docker(`stop ${await containerOf('db')}`);
      await docker(`exec ${await containerOf('store')} rm /tmp/index.html`);
      for (const log of ['db', 'store'])
        await expect.poll(() => linesOf(log), POLL).toEqual(['start', 'stop', 'start']);
    },
  );
});
