import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { run } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { type Bed, makeBed, untilStopped } from '../../support/engines.ts';
import { untilRunning } from '../../support/services.ts';

/** An engine's silence is told after ten seconds; the rest is for a machine that is busy, ms. */
const TOLD_WITHIN_MS = 20_000;
/** The others wait for a second at most; the rest is for a machine that is busy, ms. */
const SHOWN_WITHIN_MS = 5_000;

describe('a service on two nodes, of which the engine of one hangs', requiresDockerd, () => {
  let bed: Bed;
  let other: Daemon;
  beforeAll(async () => {
    bed = await makeBed('docker');
    const { daemon } = bed;
    await daemon.initSwarm();
    other = await Daemon.start({ engine: 'embedded', configuration: { hostname: 'other' } });
    await importBusybox(other);
    const token = await daemon.dockerOk(['swarm', 'join-token', '-q', 'worker']);
    await other.dockerOk(['swarm', 'join', '--listen-addr', other.address, '--token', token, daemon.address]);
    const create = [
      'service',
      'create',
      '-q',
      '--detach',
      '--no-resolve-image',
      '--mode',
      'global',
      '--name',
      'talker',
    ];
    await daemon.dockerOk([...create, 'busybox', ...untilStopped()]);
    await untilRunning(daemon, 'talker', 2);
    await bed.dockerd?.halt();
  });
  afterAll(async () => {
    bed?.dockerd?.resume();
    await other?.dispose();
    await bed?.dispose();
  });

  test.each(['0', '1'])('its logs begin with what the other node has (follow=%s)', async (follow) => {
    const askedAt = performance.now();
    const path = `/services/talker/logs?stdout=1&stderr=1&follow=${follow}`;
    const asked = request({ socketPath: bed.daemon.socket, path, agent: false }).end();
    const [answer] = (await once(asked, 'response')) as [IncomingMessage];
    const [chunk] = await once(answer, 'data');
    expect(String(chunk)).toContain('started');
    expect(performance.now() - askedAt).toBeLessThan(SHOWN_WITHIN_MS);
    asked.destroy();
  });

  test('the CLI shows them, and the reason why that was not all: at the end, or among those that it follows', async () => {
    const DOCKER_HOST = `unix://${bed.daemon.socket}`;
    const seconds = String(TOLD_WITHIN_MS / 1_000);
    const following = run('timeout', [seconds, 'docker', 'service', 'logs', '-f', 'talker'], { env: { DOCKER_HOST } });
    const askedAt = performance.now();
    const { status, stdout, stderr } = await bed.daemon.docker(['service', 'logs', 'talker']);
    expect(performance.now() - askedAt).toBeLessThan(TOLD_WITHIN_MS);
    expect(stdout).toMatch(/^talker\.\S+@other +\| started\n$/);
    expect(stderr).toMatch(
      /^error from daemon in stream: Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream\. some logs could not be retrieved for the following reasons: .* it hangs/,
    );
    expect(status).toBe(1);
    const followed = await following;
    expect(followed.stdout).toMatch(/^talker\.\S+@other +\| started\n$/);
    expect(followed.stderr).toMatch(/^talker\.\S+@\S+ +\| .*warning: incomplete log stream\. .* it hangs .*\n$/);
    // Until it was killed.
    expect(followed.status).toBe(124);
  });
});
