import { readdirSync } from 'node:fs';
import { chmod, mkdtemp, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import semver from 'semver';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { Daemon } from '../../support/daemon.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { RELEASES, readSpecs, shellOn } from '../../support/releases.ts';
import { waitForReplicas } from '../../support/services.ts';

const releases = readdirSync(RELEASES);

test('a released version has a fixture, which `npm run release-fixture` records', () => {
  const isReleased = !version.endsWith('-dev');
  expect(releases.includes(version)).toBe(isReleased);
});

describe.each(releases)('an upgrade from version %s', (release) => {
  const fixture = join(RELEASES, release);

  /** Starts a daemon on the state that a script creates, and checks its objects and its user. */
  async function startAfter(script: string) {
    const network = await NetworkNamespace.create();
    onTestFinished(() => network.dispose());
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-'));
    // HAProxy runs as another user, who must reach the run directory.
    await chmod(directory, 0o711);
    await shellOn({ directory, socket: '' }, network, script);
    const daemon = await Daemon.start({ engine: 'embedded', network, directory, configuration: { hostname: 'node1' } });
    onTestFinished(() => daemon.dispose());
    const specs = JSON.parse(await readFile(join(fixture, 'specs.json'), 'utf8'));
    await expect.poll(() => readSpecs(daemon)).toMatchObject(specs);
    const shell = (line: string) => shellOn(daemon, network, line);
    const fingerprint = /sha256:\w+/.exec(await shell('ruche endpoint enable'))?.[0];
    await shell(`echo "$PASSWORD" | ruche login 127.0.0.1 --fingerprint ${fingerprint} -u alice --password-file -`);
    expect(await shell('ruche registry ls')).toMatch(/^registry\.example\.com .* deploy\b/m);
    expect(await shell('ruche notify ls')).toMatch(/^ops /m);
    // The exit status is 2, because the route has no task.
    expect(await shell('ruche ingress status || test $? = 2')).toContain('app.example.com');
    expect(await shell('ruche stack history app')).toMatch(/^1 .* succeeded\n2\* .* succeeded$/m);
    expect(await shell('ruche env ls -p app --show-values')).toMatch(/^MODE\b.*production/m);
    expect(await shell('ruche sso trust ls')).toMatch(/^ci .*repository_id=1234/m);
    return { daemon, shell };
  }

  test('keeps the objects, users, task history, images and volumes of its state directory', async () => {
    const { daemon, shell } = await startAfter(`tar -xzf ${fixture}/state.tar.gz`);
    // The extraction has given the volume a new directory, so a task would wait for the original. In release-data.test.ts,
    // a disk image keeps the directories, as an upgrade does.
    await shell('ruche volume reset --yes data');
    await shell('docker service scale --detach web=1');
    await waitForReplicas(daemon, 'web');
    expect(await shell('ruche exec -n web /busybox cat /image /run/secrets/secret /config /data/file')).toBe(
      'image\nsecret\nconfig\nvolume',
    );
    expect(await shell('docker service ps job --format {{.CurrentState}}')).toMatch(/^Complete .*$/);
  });

  test('rolls a stack back to a revision of that version', async () => {
    const { daemon, shell } = await startAfter(`tar -xzf ${fixture}/state.tar.gz`);
    await shell('ruche rollback --accept secret:app_key app 1');
    // The recorded command does not open the port of its route, so its task would never be ready.
    await shell('docker service update --detach --replicas 1 --args "/busybox httpd -f" app_site');
    await waitForReplicas(daemon, 'app_site');
    expect(await shell('ruche exec -n app_site /busybox cat /run/secrets/key')).toBe('first');
  });

  if (semver.gte(release, '0.7.0'))
    test('deploys the stored Compose files, and keeps a rotated secret', async () => {
      const { shell } = await startAfter(`tar -xzf ${fixture}/state.tar.gz`);
      await shell('ruche env set -p tools WORKERS=1 --deploy --yes');
      expect(await shell('ruche exec -n tools_worker /busybox cat /run/secrets/token')).toBe('rotated');
    });

  test('restores its backup', async () => {
    const { shell } = await startAfter(
      `echo "$PASSWORD" | ruche cluster restore --offline ${fixture}/swarm.backup --passphrase-file - --state "$PWD/state" --advertise-addr 127.0.0.1`,
    );
    expect(await shell('docker network inspect backend --format {{.Attachable}}')).toBe('true');
  });
});
