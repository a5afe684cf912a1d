// Copies of images on the managers, uploads and registry logins, on both engines. The tests of one engine share a lab, and
// they build on each other.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { CatalogImage } from '../../../src/contract/index.ts';
import { computeDigest, digestHex } from '../../../src/images/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { rootArchive } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { buildArchive, dockerSaveArchive } from '../../support/images/archive.ts';
import { sendRegistryError, TestRegistry } from '../../support/images/registry.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { engineIndependent, soakOnly } from '../../support/skip.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const slow = { timeout: TEST_TIMEOUT_MS };
const POLL = { timeout: 120_000, interval: 250 };
const CREATE = `docker service create -dq --no-resolve-image --stop-signal KILL ${SHORT_WAIT_FLAGS}`;
const IN_SHOP = '--label com.docker.stack.namespace=shop';

const versionLayer = (body: string | Buffer) => buildArchive([{ name: 'version', body }]);

for (const engine of ['embedded', 'docker'] as const)
  describe(`on the ${engine} engine`, engine === 'docker' ? requiresDockerd : {}, () => {
    let swarm: LabSwarm;
    let directory: string;
    const mounted: string[] = [];

    /** Runs a command through the socket of a host, or through the HTTPS endpoint as the operator of the stack `shop`. */
    function sh(where: string, line: string) {
      const target = where === 'operator' ? 'DOCKER_CONTEXT=ruche' : `DOCKER_HOST=unix://${swarm.socketOf(where)}`;
      const ruche = `ruche() { ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"; }`;
      const setup = `set -eo pipefail; ${ruche}; cd ${directory}; unset DOCKER_HOST`;
      const environment = `export DOCKER_CONFIG=$PWD/docker DOCKER_BUILDKIT=0 ${target}`;
      return run('bash', ['--norc', '-c', `${setup}; ${environment}; ${line}`], { timeoutMs: slow.timeout });
    }

    async function ok(where: string, line: string): Promise<string> {
      const { status, stdout, stderr } = await sh(where, line);
      expect(status, `${line}: ${stderr}${stdout}`).toBe(0);
      return stdout.trim();
    }

    /** Writes the output of `docker save` for an image with busybox and these layers, and returns its ID. */
    async function save(name: string, ...layers: Buffer[]): Promise<string> {
      const config = { config: { Env: ['PATH=/bin'], Cmd: ['sleep', '9999'] } };
      const { archive, id } = dockerSaveArchive([name], [await rootArchive(), ...layers], config);
      await writeFile(join(directory, 'image.tar'), archive);
      return id;
    }

    const imagesOf = async (service: string, host: string) =>
      (await sh(host, `docker ps -q -f name=${service} | xargs -r docker inspect -f '{{.Image}}'`)).stdout.trim();
    const runs = (service: string, host: string, id: string) =>
      expect.poll(() => imagesOf(service, host), POLL).toBe(id);
    const taskErrors = (service: string) =>
      ok('node1', `docker service ps --no-trunc --format '{{.Error}}' ${service}`);
    const status = async () => (await sh('node1', 'ruche status')).stdout.replaceAll(/\s+/g, ' ');
    const copiesOf = async (id: string) =>
      (JSON.parse(await ok('node1', 'ruche image ls --json')) as CatalogImage[]).find(({ ID }) => ID === id)?.Copies;
    const storeOf = (name: string) => join(hostPaths(swarm.lab, { name }).state, 'swarm/images');
    const blobOf = (host: string, layer: Buffer) =>
      join(storeOf(host), 'blobs/sha256', digestHex(computeDigest(layer)));
    const lastFetch = async (host: string) =>
      (await readFile(swarm.logOf(host), 'utf8')).split('\n').findLast((line) => line.includes('fetchedLayers'));

    beforeAll(async () => {
      directory = await mkdtemp(join(tmpdir(), 'ruche-replication-'));
      // The daemons find the credential helper here.
      vi.stubEnv('PATH', `${directory}:${process.env.PATH}`);
      const flags = ['--separate-images', '--engine', engine];
      swarm = await LabSwarm.up(`copies-${engine}`, { managers: 3, workers: 1 }, ...flags);
      await writeFile(join(directory, 'password'), 'correct horse battery\n');
      const fingerprint = /sha256:\w+/.exec(await ok('node1', 'ruche endpoint enable'))?.[0];
      await ok('node1', 'ruche user create alice --role operator --stack shop --password-file password');
      const url = `https://${labHostAddress(swarm.lab, { name: 'node2' })}:2378`;
      const login = `ruche login ${url} --fingerprint ${fingerprint} -u alice --password-file password`;
      await waitFor('the login', async () => (await sh('node1', `unset DOCKER_HOST; ${login}`)).status === 0);
    });
    afterAll(async () => {
      vi.unstubAllEnvs();
      for (const store of mounted) await succeed('umount', ['--lazy', store]);
      await swarm?.down();
      await rm(directory, { recursive: true });
    });

    test('full disks leave an image with one copy, which the status reports until there is space', {
      ...slow,
      ...engineIndependent(engine),
    }, async () => {
      const full = ['node2', 'node3'].map(storeOf);
      for (const store of full) {
        await mkdir(store);
        await ok('node1', `mount -t tmpfs -o size=16m tmpfs ${store}`);
        mounted.push(store);
      }
      const id = await save('spare:1', versionLayer(randomBytes(30e6)));
      expect((await sh('operator', 'ruche image upload --stack shop image.tar')).stderr).toContain(
        'not enough disk space',
      );
      await ok('node1', `docker load -qi image.tar; ${CREATE} --name spare --constraint node.hostname==node4 spare:1`);
      await runs('spare', 'node4', id);
      await expect.poll(status, POLL).toMatch(/image spare:1 has only one copy, on node1 .*not enough disk space/);
      for (const store of full) await ok('node1', `mount -o remount,size=1g ${store}`);
      await expect.poll(() => copiesOf(id), POLL).toEqual(swarm.managers);
      expect(await status()).not.toContain('one copy');
      await ok('node1', 'docker service rm spare');
    });

    test('an operator uploads only missing layers, and nodes fetch only those', slow, async () => {
      const first = await save('127.0.0.1:1/web:latest', versionLayer('one'));
      expect((await sh('operator', 'ruche image upload image.tar')).stderr).toContain('permission denied');
      expect(await ok('operator', 'ruche image upload --stack shop < image.tar')).toContain('sent 2 of 2 layers');
      await ok('operator', `${CREATE} --name shop_web ${IN_SHOP} --mode global 127.0.0.1:1/web`);
      for (const host of swarm.hosts) await runs('shop_web', host, first);
      const second = await save('127.0.0.1:1/web:latest', versionLayer('two'));
      expect(await ok('operator', 'ruche image upload --stack shop image.tar')).toContain('sent 1 of 2 layers');
      await ok('operator', 'docker service update -dq --no-resolve-image --update-parallelism 0 --force shop_web');
      for (const host of swarm.hosts) await runs('shop_web', host, second);
      for (const host of swarm.hosts) expect(await lastFetch(host)).toMatch(/fetchedLayers\W+1\b/);
      expect(await copiesOf(first)).toEqual(swarm.managers);
      await ok('operator', 'docker service rm shop_web');
    });

    if (engine === 'embedded')
      test('a build starts from the newest base image of all managers', slow, async () => {
        await mkdir(join(directory, 'app'));
        await writeFile(join(directory, 'app/Dockerfile'), 'FROM base:1\nRUN cp /version /built\n');
        const services = { app: { build: '.', stop_signal: 'SIGKILL' } };
        await writeFile(join(directory, 'app/compose.yaml'), JSON.stringify({ name: 'based', services }));
        const build = 'docker build -qt based:1 app >/dev/null; docker run --rm --network none based:1 cat /built';
        const deploy = 'cd app; ruche deploy --yes --builder cluster 2>&1';
        for (const host of ['node2', 'node1', 'node3']) {
          await save('base:1', versionLayer(host));
          await ok(host, 'docker load -qi image.tar');
          expect(await ok('node1', build)).toBe(host);
          if (host === 'node2') continue;
          await ok('node1', deploy);
          expect(await ok('node1', 'cd app; ruche exec app cat /built')).toBe(host);
        }
        expect(await ok('node1', deploy)).toContain('The image of app is unchanged.');
        await ok('node1', 'docker service rm based_app');
      });

    test('all nodes of a rolling update fetch its image before their turn', slow, async () => {
      const first = await save('early:1', versionLayer('early one'));
      await ok('node1', 'ruche image upload image.tar');
      await ok('node1', `${CREATE} --name early --mode global early:1`);
      for (const host of swarm.hosts) await runs('early', host, first);
      const second = await save('early:2', versionLayer('early two'));
      await ok('node1', 'ruche image upload image.tar');
      await ok('node1', 'docker service update -dq --no-resolve-image --update-delay 1h --image early:2 early');
      for (const host of swarm.hosts) await expect.poll(() => lastFetch(host), POLL).toContain(second);
      const running = await Promise.all(swarm.hosts.map((host) => imagesOf('early', host)));
      expect(running.filter((image) => image === first).length).toBeGreaterThanOrEqual(swarm.hosts.length - 1);
      await ok('node1', 'docker service rm early; ruche image rm early:1; ruche image rm early:2');
    });

    test(
      'an upload replaces an image neither for other stacks nor for a privileged service',
      engineIndependent(engine),
      async () => {
        const genuine = await ok('node1', 'docker image inspect -f {{.Id}} busybox');
        const uploaded = await save('busybox:latest', versionLayer('planted'));
        await ok('operator', 'ruche image upload --stack shop image.tar');
        const create = `${CREATE} --constraint node.hostname==node4`;
        await ok('node1', `${create} --name shop_own ${IN_SHOP} busybox sleep 9999`);
        await runs('shop_own', 'node4', uploaded);
        const escalation = await sh(
          'node1',
          'docker service update -d --no-resolve-image --cap-add SYS_ADMIN shop_own',
        );
        expect(escalation.stderr).toContain('cannot add privileges (capability:SYS_ADMIN) to service shop_own');
        await ok('node1', `${create} --name other busybox sleep 9999`);
        await runs('other', 'node4', genuine);
        await ok('node1', `${create} --name shop_root ${IN_SHOP} --cap-add SYS_ADMIN busybox sleep 9999`);
        await runs('shop_root', 'node4', genuine);
        expect(await status()).toContain('alice uploaded the image busybox:latest, but lacked privileges');
        await ok('node1', 'docker service rm shop_own other shop_root; ruche image rm --stack shop busybox');
      },
    );

    test(
      'a node runs the right image although two managers have a corrupt layer',
      engineIndependent(engine),
      async () => {
        const layer = versionLayer('intact');
        const id = await save('checked:1', layer);
        await ok('node1', 'ruche image upload image.tar');
        await expect.poll(() => copiesOf(id), POLL).toEqual(swarm.managers);
        for (const host of ['node1', 'node2']) await writeFile(blobOf(host, layer), versionLayer('broken'));
        await ok('node1', `${CREATE} --name checked --mode global checked:1`);
        for (const host of swarm.hosts) await runs('checked', host, id);
        for (const host of swarm.hosts)
          expect(await ok(host, 'docker exec $(docker ps -q -f name=checked) cat /version')).toBe('intact');
        for (const host of swarm.managers) await expect.poll(() => readFile(blobOf(host, layer)), POLL).toEqual(layer);
        await ok('node1', 'docker service rm checked; ruche image rm checked:1');
      },
    );

    test('nodes pull with the login of their stack, or with the token of a credential helper', slow, async () => {
      const registry = await TestRegistry.start();
      onTestFinished(() => registry.stop());
      const socket = join(directory, 'registry.sock');
      const relays = [
        ['socat', `UNIX-LISTEN:${socket},fork`, `TCP:${registry.host}`],
        ...swarm.hosts.map((host) => [...swarm.nsenterPrefix(host), 'socat', 'TCP-LISTEN:5000,fork', `UNIX:${socket}`]),
      ].map((command) => spawn('setpriv', ['--pdeathsig', 'KILL', ...command], { stdio: 'ignore' }));
      onTestFinished(() => relays.forEach((relay) => void relay.kill()));
      let password = 'first';
      registry.intercept = ({ headers, url }, response) => {
        if (headers.authorization === `Basic ${btoa(`robot:${password}`)}`) {
          if (url === '/v2/') response.end('{}');
          return response.writableEnded;
        }
        response.setHeader('www-authenticate', 'Basic realm="test"');
        return sendRegistryError(response, 401, 'UNAUTHORIZED', 'wrong credentials');
      };
      const plain = await rootArchive();
      const publish = (tag: string) => {
        const layers = [plain, versionLayer(tag)].map((layer) => ({ plain: layer, blob: gzipSync(layer) }));
        return registry.addImage(tag, layers).id;
      };
      const create = (name: string, options: string, tag: string) =>
        ok(
          'node1',
          `${CREATE} --name ${name} ${options} --constraint node.role==worker 127.0.0.1:5000/app:${tag} sleep 999`,
        );

      const login = 'ruche registry login --stack shop -u robot --password-stdin 127.0.0.1:5000';
      await expect.poll(async () => (await sh('operator', `echo wrong | ${login}`)).stderr, POLL).toMatch(/401/);
      await ok('operator', `echo first | ${login}`);
      const [forShop, forAll] = [publish('shop'), publish('all')];
      await create('shop_private', IN_SHOP, 'shop');
      await runs('shop_private', 'node4', forShop);
      await create('outsider', '', 'all');
      await expect.poll(() => taskErrors('outsider'), POLL).toMatch(/basic auth|unauthorized|denied/);

      password = 'token';
      const helper = `#!/bin/sh\necho '{"Username":"robot","Secret":"token"}'`;
      await writeFile(join(directory, 'docker-credential-test'), helper, { mode: 0o755 });
      await ok('node3', 'ruche registry login --helper test 127.0.0.1:5000');
      await runs('outsider', 'node4', forAll);
      expect(await ok('operator', 'ruche registry ls')).toMatch(/5000 +\(all\) +robot +test\n.*5000 +shop +robot/);
      await ok('node1', 'docker service rm shop_private outsider; ruche registry logout 127.0.0.1:5000');
    });

    test('removes the copies that nothing needs', { ...slow, ...soakOnly }, async () => {
      await ok('operator', 'ruche image rm --stack shop 127.0.0.1:1/web');
      for (const host of swarm.managers)
        await expect
          .poll(() => readdir(join(storeOf(host), 'blobs/sha256')), { ...POLL, timeout: 200_000 })
          .toEqual([]);
    });

    test(
      'an image that one manager built survives that manager, and reaches a worker that joins later',
      slow,
      async () => {
        await ok('node1', 'docker save busybox > busybox.tar');
        await swarm.leave('node4');
        await ok('node3', 'docker load -qi busybox.tar; mkdir -p app; date > app/built');
        await ok(
          'node3',
          `printf 'FROM busybox\\nCOPY built /\\n' > app/Dockerfile; docker build -qt 127.0.0.1:1/app:v1 app`,
        );
        const id = await ok('node3', 'docker image inspect -f {{.Id}} 127.0.0.1:1/app:v1');
        await ok('node1', `${CREATE} --name app --constraint node.hostname==node3 127.0.0.1:1/app:v1 sleep 9999`);
        await runs('app', 'node3', id);
        await labOk(['kill', '--lab', swarm.lab.name, 'node3']);
        await waitFor('a leader', async () => (await sh('node1', 'docker node ls')).status === 0);
        await swarm.join('node4');
        const spread =
          '--constraint-rm node.hostname==node3 --replicas 3 --replicas-max-per-node 1 --update-parallelism 0';
        await ok('node1', `docker service update -dq --no-resolve-image ${spread} app`);
        for (const host of ['node1', 'node2', 'node4']) await runs('app', host, id);
      },
    );
  });
