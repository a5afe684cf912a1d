// Reboots three servers with systemd, while visitors read and write the README's application through all of them.
import { cp, symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { requiresBtrfs } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { findFaults, type Visit, type Visitor, visitDuring } from '../../support/ingress/note-visitors.ts';
import { buildPackages, Machines } from '../../support/machines/machines.ts';
import { providePool } from '../../support/machines/pool.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const TIMEOUT_MS = 900_000;
const SERVERS = [1, 2, 3];
const SITE = 'notes.example.com';
const patient = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };

/** Puts the time in milliseconds before each line. */
const WITH_TIMES = 'while read -r line; do echo "$(date +%s%3N) $line"; done';

/** Returns when each server was being rebooted, from the output of the command. That does not include its drain. */
function findReboots(output: string) {
  return Array.from(output.matchAll(/^(\d+) [^\n]*rebooting$.*?^(\d+) [^\n]*server(\d) was rebooted$/gms), (match) => ({
    host: Machines.address(Number(match[3])),
    startedAt: Number(match[1]),
    endedAt: Number(match[2]),
  }));
}

test('ruche cluster reboot fails no request to the other nodes', {
  ...requiresBtrfs,
  timeout: 2 * TIMEOUT_MS,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const machines = cleanup.adopt(await Machines.start(SERVERS.length), (each) => each.stop());
  const project = join(machines.directory, 'notes');
  const hosts = SERVERS.map(Machines.address);
  const shell = (script: string) =>
    machines.succeed(['sh', '-ec', `cd ${project}\n${script}`], {
      env: { DOCKER_CONTEXT: 'ruche' },
      timeoutMs: TIMEOUT_MS,
    });
  const curl = (host: string, query: string, ...options: string[]) => {
    const common = ['-sk', '--noproxy', '*', '--max-time', '60', '--resolve', `${SITE}:443:${host}`];
    return machines.run(['curl', ...common, ...options, `https://${SITE}/?${query}`]);
  };
  const visitor: Visitor = async ({ host, method, note }) =>
    Number((await curl(host, note, '-X', method, '-o', '/dev/null', '-w', '%{http_code}')).stdout);

  for (const server of SERVERS) await providePool(machines, server, cleanup);
  await buildPackages(join(machines.directory, 'packages'), '--format', 'deb');
  await symlink(resolve('dist/ruche.mjs'), join(machines.directory, 'ruche'));
  await symlink(process.execPath, join(machines.directory, 'node'));
  await cp('examples/notes', project, { recursive: true });
  const targets = hosts.map((host) => `root@${host}`).join(' ');
  await shell(`ruche cluster create --no-encryption --ingress --packages ../packages ${targets}`);
  for (const server of SERVERS) await importBusybox({ socket: machines.socket(server) });
  await shell('ruche deploy --yes --builder cluster');
  await expect
    .poll(async () => JSON.parse(await shell('ruche status --json || true')), patient)
    .toMatchObject({ Standbys: [{ Standby: { State: 'current' } }] });
  for (const host of hosts) await expect.poll(() => visitor({ host, method: 'GET', note: '' }), patient).toBe(200);

  let output = '';
  const visits = await visitDuring(hosts, visitor, async () => {
    const restarts = Promise.all(SERVERS.map((server) => machines.restartAfterShutdown(server)));
    output = await shell(`ruche cluster reboot --yes 2>&1 | ${WITH_TIMES}`);
    expect(output).toContain('The nodes are back');
    await restarts;
  });

  const reboots = findReboots(output);
  expect(reboots.map(({ host }) => host).sort(), output).toEqual(hosts);
  const isToRebootingNode = ({ host, sentAt, endedAt }: Visit) =>
    reboots.some((reboot) => reboot.host === host && reboot.startedAt <= endedAt && sentAt <= reboot.endedAt);
  const counted = visits.filter((visit) => visit.status === 200 || !isToRebootingNode(visit));
  const { stdout: page } = await curl(Machines.address(1), '');
  expect(findFaults(counted, page), output).toEqual([]);
  expect(JSON.parse(await shell('ruche volume history --json'))).not.toEqual([]);
});
