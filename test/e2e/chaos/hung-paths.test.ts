import { readdir, readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { HungMount } from '../../support/hung-mount.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';

const POLL = { interval: 500 };
/** More than the daemon has I/O threads, and more than the slots for starts on a test machine. */
const REPLICAS = 8;

let share: HungMount;
let daemon: Daemon;

const docker = (command: string) => daemon.dockerOk(command.split(' '));
const createService = (options: string) =>
  docker(
    `service create -qd --no-resolve-image --stop-grace-period ${SHORT_WAITS.stopGracePeriod} ${options} busybox sleep 9999`,
  );
const tasks = (service: string) =>
  docker(`service ps --no-trunc -f desired-state=running --format {{.CurrentState}}:{{.Error}} ${service}`);
const countTasks = async (service: string, text: string) =>
  (await tasks(service)).split('\n').filter((row) => row.includes(text)).length;

/** Returns the names of the daemon's threads that are blocked in FUSE. */
async function blockedThreads(): Promise<string[]> {
  const blocked: string[] = [];
  for (const thread of await readdir(`/proc/${daemon.pid}/task`)) {
    const read = (file: string) => readFile(`/proc/${daemon.pid}/task/${thread}/${file}`, 'utf8');
    if (/fuse|request_wait_answer/.test(await read('wchan'))) blocked.push(await read('comm'));
  }
  return blocked;
}

beforeAll(async () => {
  share = await HungMount.create();
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
  await daemon.initSwarm();
});

afterAll(async () => {
  await share.repair();
  await daemon.dispose();
  await share.dispose();
});

test('a path that hangs blocks only its users, which name it and continue after the repair', async () => {
  const reason = 'did not respond within 8 s';
  const device = `volume-opt=type=none,volume-opt=o=bind,volume-opt=device=${share.path}`;
  const syslog = '--log-driver syslog --log-opt syslog-address';
  await createService(`--name bind --replicas ${REPLICAS} --mount type=bind,src=${share.path},dst=/data`);
  await createService(`--name volume --replicas ${REPLICAS} --mount src=shared,dst=/data,${device}`);
  await createService(`--name removed --replicas ${REPLICAS} --mount type=bind,src=${share.path}/gone,dst=/data`);
  for (const target of [
    `unix://${share.path}/log`,
    `unixgram://${share.path}/log`,
    `tcp+tls://127.0.0.1:1 --log-opt syslog-tls-ca-cert=${share.path}/ca.pem`,
  ])
    await docker(`run -d ${syslog}=${target} busybox echo hello`);
  const rejections = Promise.all(
    [`-v ${share.path}/new:/data`, `--device ${share.path}/device`].map((option) =>
      docker(`run --rm ${option} busybox true`).catch(String),
    ),
  );

  await createService('--name plain --mount src=plain,dst=/etc --mount type=tmpfs,dst=/etc/cache,tmpfs-mode=1750');
  await expect.poll(() => tasks('plain'), POLL).toContain('Running');
  const plain = await docker('ps -q -f name=plain');
  expect(await docker(`exec ${plain} stat -c %a /etc/cache`)).toBe('1750');
  expect(await docker(`cp ${plain}:/etc/hostname -`)).toContain('hostname');
  expect(await docker('system df')).toContain('Local Volumes');
  expect(await blockedThreads()).toEqual([]);

  await expect.poll(() => countTasks('bind', `${share.path} ${reason}`), POLL).toBe(REPLICAS);
  await expect.poll(() => countTasks('volume', `${share.path} ${reason}`), POLL).toBe(REPLICAS);
  for (const rejection of await rejections) expect(rejection).toContain(reason);
  for (const file of ['log', 'ca.pem'])
    await expect.poll(() => daemon.output, POLL).toContain(`${share.path}/${file} ${reason}`);
  expect(await blockedThreads()).toEqual([]);
  await docker('service rm removed');

  await share.repair();
  for (const service of ['bind', 'volume'])
    await expect.poll(() => countTasks(service, 'Running'), POLL).toBe(REPLICAS);
});
