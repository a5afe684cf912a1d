// The steps before a first deployment, by the operator of one stack. The tests continue one session.
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const COMPOSE = `name: chat
services:
  server:
    image: busybox
    command: sh -c 'test -e /data/server.conf && exec httpd -f -p 8008 -h /data'
    stop_signal: SIGKILL
    environment: {SERVER_NAME: "\${SERVER_NAME}"}
    volumes: [data:/data]
    ports: ["8008:8008"]
    depends_on: [db]
  db:
    image: busybox
    command: sh -c 'mkdir /www; echo rows > /www/index.html; exec httpd -f -p 5432 -h /www'
    stop_signal: SIGKILL
  workers:
    image: busybox
    command: sleep 1000
    user: "1000"
    stop_signal: SIGKILL
    scale: 2
  seed:
    image: busybox
    profiles: [tools]
    command: echo seeded
    deploy: {mode: replicated-job}
volumes: {data: {}}
`;

let swarm: LabSwarm;
let directory: string;
const asRoot = () => ({ DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });
const asOperator = () => ({ DOCKER_CONFIG: join(directory, 'login'), DOCKER_HOST: '', DOCKER_CONTEXT: 'ruche' });
const shell = (line: string) => [
  '-ec',
  `ruche() { ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"; }; cd ${directory}/chat; ${line}`,
];
const sh = (line: string) => run('sh', shell(line), { env: asOperator(), timeoutMs: OPERATION_TIMEOUT_MS });
const ok = (line: string, env: Record<string, string> = asOperator()) =>
  succeed('sh', shell(line), { env, timeoutMs: OPERATION_TIMEOUT_MS });
const replicas = async () => (await ok("docker service ls --format '{{.Name}} {{.Replicas}}'")).split('\n');

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-first-day-'));
  await mkdir(join(directory, 'chat'));
  await writeFile(join(directory, 'chat/compose.yaml'), COMPOSE);
  await writeFile(join(directory, 'password'), 'correct horse battery\n');
  swarm = await LabSwarm.up('first-day', { managers: 1, workers: 2, heartbeat: 'long' }, '--separate-images');
  const fingerprint = /sha256:\w+/.exec(await ok('ruche endpoint enable 2>&1', asRoot()))?.[0];
  await ok(
    'ruche user create alice --role operator --stack chat --stack chat-staging --password-file ../password',
    asRoot(),
  );
  const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`;
  const login = `ruche login ${url} --fingerprint ${fingerprint} -u alice --password-file ../password`;
  await waitFor('the login', async () => (await sh(login)).status === 0);
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

test('ruche run sets a service up without starting it, and its output is only that of the command', async () => {
  await ok('ruche env set SERVER_NAME=typo.test');
  expect(await ok("ruche run --no-deps server sh -c 'echo $SERVER_NAME | tee /data/server.conf'")).toBe('typo.test');
  expect(await replicas()).toEqual(['chat_server 0/0']);
});

test('a later run applies edits, starts the dependencies, and finds the files of the first one', async () => {
  await ok('ruche env set SERVER_NAME=chat.test');
  const script = 'cat /data/server.conf; wget -qO- db:5432; echo $SERVER_NAME > /data/server.conf';
  expect(await ok(`ruche run server sh -c '${script}'`)).toBe('typo.test\nrows');
  expect(await replicas()).toEqual(['chat_db 1/1', 'chat_server 0/0']);
});

test('ruche cp edits a file in the volume of a service that has no task', async () => {
  await ok('ruche cp server:/data/server.conf .; echo edited >> server.conf; ruche cp server.conf server:/data/');
  expect(await sh('ruche cp server.conf server:/etc/')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('is in none of its volumes'),
  });
});

test('the deployment starts the service with those files', async () => {
  await ok('ruche deploy --yes');
  expect(await replicas()).toEqual(['chat_db 1/1', 'chat_server 1/1', 'chat_workers 2/2']);
  expect(await ok('ruche exec server cat /data/server.conf')).toBe('chat.test\nedited');
});

test('ruche run enables the profile of a job, runs it once, and changes no deployed service', async () => {
  const tasks = () => ok('docker service ps -q chat_db chat_server chat_workers');
  const before = await tasks();
  expect(await ok('SERVER_NAME=other.test ruche run --yes seed')).toBe('seeded');
  expect(await tasks()).toBe(before);
});

test('ruche cp writes to every replica as its user, and reads directories back by the rules of docker cp', async () => {
  await ok('mkdir -p tree/é; echo one > tree/é/file; ln -s /etc/passwd tree/link; chmod 4755 tree/é/file');
  await ok('ruche cp tree workers:/tmp; ruche cp tree workers:/tmp/renamed; ruche cp --index 2 tree/. workers:/tmp');
  for (const slot of [1, 2]) {
    const owners = await ok(`ruche exec workers.${slot} stat -c %u /tmp/tree/é/file /tmp/renamed/é/file`);
    expect(owners).toBe('1000\n1000');
  }
  expect((await sh('ruche cp workers:/tmp/link .')).stderr).toContain('the task has no /tmp/link');
  await ok(
    'mkdir back; ruche cp --index 2 workers:/tmp/tree back; ruche cp workers:/tmp/tree/. back; ruche cp workers:/tmp/tree new',
  );
  expect(
    await ok('cat back/tree/é/file back/é/file new/é/file; readlink new/link; stat -c %a new/é/file; ls -A back'),
  ).toBe('one\none\none\n/etc/passwd\n755\nlink\ntree\né');
  expect(await ok('ruche cp workers:/tmp/tree/é/file - | tar -t')).toBe('file');
  await ok('tar -c server.conf | ruche cp --index 1 - workers:/tmp; ruche cp workers:/tmp/server.conf copy.conf');
  expect(await readFile(join(directory, 'chat/copy.conf'), 'utf8')).toBe('chat.test\nedited\n');
});

test("the guide's staging copy runs beside production, with its variables", async () => {
  const guide = await readFile('docs/guides/deploy.md', 'utf8');
  const [portsLine = ''] = /^ +ports: !reset.*$/m.exec(guide) ?? [];
  await writeFile(
    join(directory, 'chat/staging.yaml'),
    `services:\n  server:\n    command: sleep 1000\n${portsLine}\n`,
  );
  await ok(
    'ruche env copy chat --stack chat-staging; ruche deploy --yes -p chat-staging -f compose.yaml -f staging.yaml',
  );
  expect(await ok('ruche -p chat-staging exec server env')).toContain('SERVER_NAME=chat.test');
});

test('a build reaches a service of its stack, and --no-cache runs its steps again', async () => {
  await mkdir(join(directory, 'chat/site'));
  const steps = 'ARG SERVER_NAME\nRUN wget -qO /page db:5432 && cat /proc/sys/kernel/random/uuid >> /page';
  await writeFile(join(directory, 'chat/site/Dockerfile'), `FROM busybox\n${steps}\n`);
  const site = { build: { context: 'site', network: 'chat_default' }, command: 'sleep 1000', stop_signal: 'SIGKILL' };
  await writeFile(join(directory, 'chat/site.yaml'), JSON.stringify({ services: { site } }));
  const deploy = (options: string) =>
    ok(`ruche deploy --yes --pull never --trust alice -f compose.yaml -f site.yaml ${options} site 2>&1`, asRoot());
  const page = () => ok('ruche exec chat_site cat /page');
  expect(await deploy('')).toContain('The argument SERVER_NAME of site is empty');
  const first = await page();
  expect(first).toMatch(/^rows\n/);
  await deploy('--build');
  expect(await page()).toBe(first);
  await deploy('--no-cache');
  expect(await page()).not.toBe(first);

  const ofOtherStack = await run('sh', shell('DOCKER_BUILDKIT=0 docker build --network chat_default site'), {
    env: asRoot(),
  });
  expect(ofOtherStack.stderr).toContain('not manually attachable');
});

test('a tool in a profile releases nothing, and is in the way of neither variables nor a rollback', async () => {
  const web = {
    build: '.',
    image: 'tools-app',
    command: 'sleep 1000',
    stop_signal: 'SIGKILL',
    environment: ['FLAVOR=$FLAVOR'],
  };
  const tool = { image: 'tools-app', profiles: ['tools'], volumes: ['cache:/cache'] };
  const derived = { build: { dockerfile_inline: 'FROM tools-app\nRUN cp /version /base' }, profiles: ['more'] };
  const file = { name: 'tools', services: { web: withShortMonitor(web), tool, derived }, volumes: { cache: {} } };
  await mkdir(join(directory, 'tools'));
  await writeFile(join(directory, 'tools/compose.yaml'), JSON.stringify(file));
  await writeFile(join(directory, 'tools/Dockerfile'), 'FROM busybox\nCOPY version /\n');
  const inProject = (line: string) => ok(`cd ../tools; ${line}`, asRoot());
  await inProject('ruche env set FLAVOR=a');
  expect(await inProject('echo 0 > version; ruche run derived cat /base')).toBe('0');
  expect(await inProject("docker service ls --filter name=tools --format '{{.Name}}'")).toBe('tools_derived');
  await inProject('for v in 1 2; do echo $v > version; ruche deploy --yes; done');

  expect(await inProject("echo 3 > version; ruche run --yes tool sh -c 'tee /cache/kept < /version'")).toBe('3');
  expect(await inProject('ruche run --yes derived cat /base')).toBe('3');
  expect(await inProject('ruche exec web cat /version')).toBe('2');

  await inProject('ruche env set --deploy --yes FLAVOR=b');
  expect(await inProject("ruche exec web sh -c 'echo $FLAVOR'")).toBe('b');
  expect(await inProject('ruche env ls')).not.toContain('not deployed');
  expect(await inProject('ruche run --yes tool cat /cache/kept')).toBe('3');

  await inProject('ruche rollback --yes; ruche rollback --yes');
  expect(await inProject("ruche exec web sh -c 'cat /version; echo $FLAVOR'")).toBe('1\na');
}, 300_000);

test('deploys durations of a year, and finds them unchanged', async () => {
  const service = {
    image: 'busybox',
    command: 'sleep 1000',
    stop_signal: 'SIGKILL',
    stop_grace_period: '365d',
    healthcheck: { test: 'true', interval: '1s', timeout: '52w', start_period: '8760h' },
    deploy: { restart_policy: { window: '365d' }, update_config: { delay: '365d' } },
  };
  await writeFile(join(directory, 'chat/year.yaml'), JSON.stringify({ name: 'year', services: { app: service } }));
  const tasks = () => ok('ruche deploy --yes --pull never -f year.yaml >&2; docker service ps -q year_app', asRoot());
  expect(await tasks()).toBe(await tasks());
  expect(await ok('docker service inspect year_app', asRoot())).toContain('"StopGracePeriod": 31536000000000000');
});
