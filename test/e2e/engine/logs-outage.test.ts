import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { run } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, runUntilStopped } from '../../support/engines.ts';
import { waitForReplicas } from '../../support/services.ts';

/** An unresponsive engine is reported after 10 seconds. The remainder is slack for a busy host. */
const ERROR_LIMIT_MS = 20_000;

describe('service logs when the engine on one of two nodes hangs', requiresDockerd, () => {
  let fixture: DaemonFixture;
  let other: Daemon;
  beforeAll(async () => {
    fixture = await createDaemonFixture('docker');
    const { daemon } = fixture;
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
    await daemon.dockerOk([...create, 'busybox', ...runUntilStopped()]);
    await waitForReplicas(daemon, 'talker', 2);
    await fixture.dockerd?.halt();
  });
  afterAll(async () => {
    fixture?.dockerd?.resume();
    await other?.dispose();
    await fixture?.dispose();
  });

  test.each(['0', '1'])(
    'returns the logs of the healthy node before it reports the other one (follow=%s)',
    async (follow) => {
      const path = `/services/talker/logs?stdout=1&stderr=1&follow=${follow}`;
      const logRequest = request({ socketPath: fixture.daemon.socket, path, agent: false }).end();
      const [response] = (await once(logRequest, 'response')) as [IncomingMessage];
      const [chunk] = await once(response, 'data');
      expect(String(chunk)).toContain('started');
      expect(String(chunk)).not.toContain('incomplete log stream');
      logRequest.destroy();
    },
  );

  test('the CLI prints the available logs and a warning, at the end or inline when following', async () => {
    const DOCKER_HOST = `unix://${fixture.daemon.socket}`;
    const seconds = String(ERROR_LIMIT_MS / 1_000);
    const following = run('timeout', [seconds, 'docker', 'service', 'logs', '-f', 'talker'], { env: { DOCKER_HOST } });
    const { status, stdout, stderr } = await fixture.daemon.docker(['service', 'logs', 'talker']);
    expect(stdout).toMatch(/^talker\.\S+@other +\| started\n$/);
    expect(stderr).toMatch(
      /^error from daemon in stream: Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream\. some logs could not be retrieved for the following reasons: .* the engine is not responding/,
    );
    expect(status).toBe(1);
    const followed = await following;
    expect(followed.stdout).toMatch(/^talker\.\S+@other +\| started\n$/);
    expect(followed.stderr).toMatch(
      /^talker\.\S+@\S+ +\| .*warning: incomplete log stream\. .* the engine is not responding .*\n$/,
    );
    // Exit status 124 means that the CLI kept following until `timeout` killed it.
    expect(followed.status).toBe(124);
  });
});
