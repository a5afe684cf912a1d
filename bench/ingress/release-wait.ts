import { Agent } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { labHostAddress } from '../../src/lab/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { waitFor } from '../../test/support/command.ts';
import { statusOf } from '../../test/support/ingress/client.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';

const PAUSE_MS = 10;

/**
 * Restarts a service with a volume under traffic through three nodes, and returns the slowest request of each round in
 * milliseconds. The application is busybox's httpd, which stops and starts within a few milliseconds, so all of that
 * time is Ruche's.
 */
export async function measureReleaseWait(rounds: number, signal: AbortSignal): Promise<number[]> {
  const swarm = await LabSwarm.up(`release-wait-${process.pid}`, { managers: 3, workers: 0 });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => swarm.down());
  const agent = cleanup.adopt(new Agent({ keepAlive: true }), (each) => each.destroy());
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));
  await ruche('ingress enable');
  await docker(
    'service create --name web --no-resolve-image --stop-signal SIGKILL --update-monitor 1s',
    '--mount source=data,target=/data --label ruche.volume.affinity=require',
    '--label ruche.http.host=web.test --label ruche.http.port=80 --label ruche.http.tls=off busybox sh -c',
    ['echo ok > /data/index.html; exec httpd -f -h /data'],
  );
  const targets = swarm.hosts.map((name) => {
    return { name: 'web.test', host: labHostAddress(swarm.lab, { name }), port: 80, agent };
  });
  for (const target of targets) await waitFor('the route works', async () => (await statusOf(target)) === 200);

  const samples: number[] = [];
  while (samples.length < rounds && !signal.aborted) {
    let [isOver, slowestMs] = [false, 0];
    const visitors = targets.map(async (target) => {
      while (!isOver) {
        const sentAt = performance.now();
        const status = await statusOf(target);
        if (status !== 200) throw new Error(`a request to ${target.host} got status ${status}`);
        slowestMs = Math.max(slowestMs, performance.now() - sentAt);
        await delay(PAUSE_MS);
      }
    });
    const update = docker('service update --force --quiet --no-resolve-image web').finally(() => {
      isOver = true;
    });
    await Promise.all([update, ...visitors]);
    samples.push(slowestMs);
  }
  return samples;
}
