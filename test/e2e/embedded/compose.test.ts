// Runs Compose 5 against the embedded engine. The tests build on each other.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { cliOf, fetchOn } from '../../support/local-networks.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

/** `web` exits unless `db` already responds, which takes a second. */
const PROJECT = `
name: shop
x-common: &common { image: busybox, init: true }
services:
  db:
    <<: *common
    command: sh -c 'sleep 1; echo stock > /data/index.html; exec httpd -f -h /data'
    healthcheck: { test: wget -qO- 127.0.0.1, interval: 500ms, retries: 60 }
    volumes: [data:/data]
    networks:
      back: { aliases: [store], ipv4_address: 10.84.0.200 }
  web:
    <<: *common
    command: sh -ec 'wget -qO /tmp/index.html store; echo serving; exec httpd -f -h /tmp'
    ports: ["8080:80"]
    networks: [default, back]
    depends_on:
      db: { condition: service_healthy }
  sidecar:
    <<: *common
    command: sleep 1000
    network_mode: service:web
  slip:
    <<: *common
    command: sleep 1000
networks:
  back:
    internal: true
    ipam: { config: [{ subnet: 10.84.0.0/24 }] }
volumes:
  data:
`;

describe('Compose 5 on the embedded engine', requiresMicromamba, () => {
  let fixture: DaemonFixture;
  let network: NetworkNamespace;
  let program: string;
  const { docker } = cliOf(() => fixture.daemon);
  const file = () => join(fixture.daemon.directory, 'compose.yaml');
  const compose = (line: string) =>
    succeed(program, ['--file', file(), ...line.split(' ')], {
      env: {
        DOCKER_HOST: `unix://${fixture.daemon.socket}`,
        DOCKER_CONFIG: fixture.daemon.directory,
        DOCKER_CONTEXT: '',
      },
    });
  const runs = async () =>
    docker('inspect --format {{.Id}},{{.State.StartedAt}}', ...(await docker('ps -aq')).split('\n').sort());
  const page = () => fetchOn(network, '127.0.0.1:8080');

  beforeAll(async () => {
    program = join(await installFromConda('docker-compose=5'), 'bin/docker-compose');
    network = await NetworkNamespace.create();
    fixture = await createDaemonFixture('embedded', { network });
    await writeFile(file(), PROJECT);
  });
  afterAll(() => fixture?.dispose());

  test('up starts a service after its dependency is healthy', async () => {
    await compose('up --detach --wait');
    await expect.poll(page).toBe('stock');
    expect(await compose('ps')).toMatch(/shop-db-1.*\(healthy\).*shop-web-1.*0\.0\.0\.0:8080->80\/tcp/s);
    expect(await compose('logs web')).toMatch(/web-1 +\| serving/);
    expect(await compose('port web 80')).toBe('0.0.0.0:8080');
  });

  test('a second up recreates nothing, even after a daemon restart', async () => {
    const before = await runs();
    await compose('up --detach');
    await fixture.daemon.stop();
    await fixture.daemon.launch();
    await compose('up --detach');
    expect(await runs()).toBe(before);
  });

  test('exec and run reach the other services', async () => {
    expect(await compose('exec -T sidecar wget -qO- db')).toBe('stock');
    expect(await compose('run --rm -T slip wget -qO- web')).toBe('stock');
    await expect(compose('run --rm -T slip false')).rejects.toThrow('exited with status 1');
  });

  test('the name of a scaled service resolves to all of its containers', async () => {
    await compose('scale slip=3');
    expect((await compose('exec -T web nslookup -type=a slip.')).match(/^Name:/gm)).toHaveLength(3);
  });

  test('restart keeps the ports, and up replaces a changed service', async () => {
    const before = await runs();
    await compose('restart web');
    expect(await runs()).not.toBe(before);
    await expect.poll(page).toBe('stock');
    await writeFile(file(), PROJECT.replace('8080:80', '8081:80'));
    await compose('up --detach');
    await expect.poll(() => fetchOn(network, '127.0.0.1:8081')).toBe('stock');
    expect(await page()).toBe('');
  });

  test('an attached up prints the output and returns the exit code', async () => {
    await writeFile(
      file(),
      PROJECT.replace('services:', `services:\n  job: { image: busybox, command: "sh -c 'echo result; exit 3'" }`),
    );
    await expect(compose('up --exit-code-from job job')).rejects.toThrow(/status 3.*job-1 +\| result/s);
  });

  test('down removes the containers, networks and volumes', async () => {
    await compose('kill slip');
    await compose('down --volumes');
    for (const list of ['ps -aq', 'volume ls -q', 'network ls -q --filter type=custom'])
      expect(await docker(list), list).toBe('');
  });
});
