// @slow

import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { version } from '../shared/version.ts';
import { noteNewerRelease, openPackages } from './packages.ts';

describe('with a download site', skipUnless(!spawnSync('ssh-keygen', ['-?']).error, 'ssh-keygen is missing'), () => {
  let site: string;
  let notes: string;

  beforeEach(() => {
    site = mkdtempSync(join(tmpdir(), 'ruche-site-'));
    for (const key of ['key', 'other'])
      execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(site, key)]);
    for (const name of [version, '0.4.1']) {
      const file = join(site, name, 'SHA256SUMS');
      mkdirSync(join(site, name));
      writeFileSync(file, `${'0'.repeat(64)}  ruche_${name}_amd64.deb\n`);
      execFileSync('ssh-keygen', ['-q', '-Y', 'sign', '-f', join(site, 'key'), '-n', 'ruche-release', file]);
    }
    vi.stubEnv('RUCHE_RELEASE_URL', `${site}/`);
    vi.stubEnv('RUCHE_RELEASE_KEY', join(site, 'key.pub'));
    notes = '';
    vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
      notes += text;
      return true;
    });
  });
  afterEach(() => {
    vi.unstubAllEnvs();
    vi.restoreAllMocks();
    rmSync(site, { recursive: true });
  });

  async function clusterOf(Version: string): Promise<string> {
    const server = createServer((_request, response) => {
      response.end(JSON.stringify({ Components: [{ Name: 'Ruche', Version }] }));
    });
    onTestFinished(() => void server.close());
    const socket = join(site, 'api.sock');
    await once(server.listen(socket), 'listening');
    return socket;
  }

  test("a new cluster gets the client's version, and a new node gets the cluster's", async () => {
    expect((await openPackages({})).version).toBe(version);
    expect((await openPackages({}, await clusterOf('0.4.1'))).version).toBe('0.4.1');
  });

  test('a cluster cannot choose another path on the site', async () => {
    await expect(openPackages({}, await clusterOf('../0.4.1'))).rejects.toThrow('is not a version');
  });

  test('a release needs the signature of the key, for its own version', async () => {
    await expect(openPackages({ packagesKey: join(site, 'other.pub') })).rejects.toThrow('cannot verify');
    cpSync(join(site, '0.4.1'), join(site, version), { recursive: true });
    await expect(openPackages({})).rejects.toThrow('they have version 0.4.1');
    rmSync(join(site, version, 'SHA256SUMS.sig'));
    await expect(openPackages({})).rejects.toThrow('they are not signed');
    vi.stubEnv('RUCHE_RELEASE_KEY', '');
    await expect(openPackages({})).rejects.toThrow('without a key');
  });

  test('--packages replaces the site and its key', async () => {
    rmSync(join(site, '0.4.1/SHA256SUMS.sig'));
    expect((await openPackages({ packages: join(site, '0.4.1') })).version).toBe('0.4.1');
  });

  test('an upgrade names a release that is newer than the client', async () => {
    await noteNewerRelease({});
    writeFileSync(join(site, 'latest.json'), '{"version": "0.4.1"}');
    await noteNewerRelease({});
    expect(notes).toBe('');
    writeFileSync(join(site, 'latest.json'), '{"version": "99.0.0"}');
    await noteNewerRelease({});
    expect(notes).toContain(
      `Ruche 99.0.0 is available. To use it, first upgrade this client: curl -fsSL ${site}/install.sh`,
    );
  });
});
