// The client talks only to server1, and the tasks run on server2, so server2's link carries only traffic between nodes.
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { buildPackages, INSTALL_TIMEOUT_MS, Machines } from '../../support/machines/machines.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';

const { address } = Machines;
const MARKERS = ['https', 'port', 'query', 'log', 'image', 'volume'];

// Each cluster builds another image, which server2 must fetch.
const dockerfile = (cluster: string) => `FROM busybox
RUN mkdir /site && echo ok > /site/index.html && yes marker-image ${cluster} | head -n 9999 > /site/image
`;
const COMPOSE = `services:
  web:
    build: .
    command: sh -c 'echo marker-log; exec httpd -f -h /site'
    stop_signal: SIGKILL
    ports: ["0.0.0.0:8080:80"]
    deploy:
      placement: {constraints: [node.hostname==server2]}
      labels: {ruche.http.host: web.example.com, ruche.http.port: "80", ruche.http.tls: internal}
  db:
    image: postgres
    pull_policy: never
    command:
      - sh
      - -ec
      - |
        initdb --no-sync --no-locale --auth=trust
        echo host all all all trust >> /data/pg/pg_hba.conf
        exec postgres -h '*' -k /tmp
    stop_signal: SIGKILL
    deploy:
      placement: {constraints: [node.hostname==server1]}
  client:
    image: postgres
    pull_policy: never
    command: busybox sleep 9999
    stop_signal: SIGKILL
    volumes: [notes:/data]
volumes:
  notes:
`;

describe('a capture between servers', { ...requiresPostgres, timeout: INSTALL_TIMEOUT_MS }, () => {
  let machines: Machines;
  const path = (name: string) => join(machines.directory, name);

  beforeAll(async () => {
    machines = await Machines.start(2);
    await buildPackages(path('packages'), '--format', 'deb');
    await symlink(resolve('dist/ruche.mjs'), path('ruche'));
    await symlink(process.execPath, path('node'));
  }, INSTALL_TIMEOUT_MS);
  afterAll(() => machines?.stop());

  /** Captures both ends of server2's link. The returned function ends the capture, and lists the markers in it. */
  async function captureMarkers(): Promise<() => Promise<string[]>> {
    const captures = [
      await capturePackets(machines.workstation, 'server2'),
      await capturePackets(machines.networkOf(2), 'eth0'),
    ];
    return async () => {
      await machines.on(1, `echo end-of-capture | socat -u - UDP4-SENDTO:${address(2)}:9`);
      await machines.on(2, `echo end-of-capture | socat -u - UDP4-SENDTO:${address(1)}:9`);
      const captured = await Promise.all(captures.map((until) => until('end-of-capture')));
      return MARKERS.filter((name) => captured.some((text) => text.includes(`marker-${name}`)));
    };
  }

  test.each([
    { title: 'no marker by default', name: 'secure', flags: '', expected: [] },
    {
      title: 'the traffic of containers with --no-encryption',
      name: 'plain',
      flags: '--no-encryption',
      expected: ['https', 'port', 'query'],
    },
  ])('finds $title', async ({ name, flags, expected }) => {
    await mkdir(path(name));
    await writeFile(path(`${name}/Dockerfile`), dockerfile(name));
    await writeFile(path(`${name}/compose.yaml`), COMPOSE);
    const shell = (script: string) =>
      machines.succeed(['sh', '-ec', `cd ${path(name)}; ${script}`], { env: { DOCKER_CONTEXT: name } });
    const servers = `root@${address(1)} root@${address(2)}`;
    await shell(`ruche cluster create --packages ../packages --name ${name} --ingress ${flags} ${servers}`);
    await importBusybox({ socket: machines.socket(1) });
    await importPostgres(machines.socket(1), 'postgres');

    const markersFound = await captureMarkers();
    await shell('ruche deploy --yes --builder cluster');
    const curl = `curl -fsSk -m 10 --noproxy '*' --connect-to ::${address(1)}:`;
    await expect.poll(() => shell(`${curl} -b session=marker-https https://web.example.com/`)).toBe('ok');
    await expect.poll(() => shell(`${curl} -b session=marker-port http://web.example.com:8080/`)).toBe('ok');
    expect(await shell('ruche logs web')).toContain('marker-log');

    // The client is on the other server than the database either before its move or after it.
    const query = () => shell(`ruche exec -n client psql -h db -At -c "SELECT 'marker-query'"`);
    await expect.poll(query).toBe('marker-query');
    await shell(`ruche exec -n client sh -c 'busybox yes marker-volume | busybox head -n 9999 > /data/note'`);
    const source = await shell(`docker service ps --format {{.Node}} ${name}_client`);
    await shell(`ruche volume move --yes client ${source === 'server1' ? 'server2' : 'server1'}`);
    expect(await shell('ruche exec -n client busybox head -n 1 /data/note')).toBe('marker-volume');
    await expect.poll(query).toBe('marker-query');

    expect(await markersFound()).toEqual(expected);
    for (const server of [2, 1]) await machines.on(server, 'ruche leave --force');
  });
});
