import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newSigningRequest } from '../../src/ca/index.ts';
import { type DaemonAddress, fetchApi } from '../../src/client/index.ts';
import type { EndpointInfo, SessionInfo } from '../../src/contract/index.ts';
import type { Role, Service } from '../../src/model/index.ts';
import { freePort, PASSWORD, stackService } from '../../test/support/access.ts';
import { createTestAuthority } from '../../test/support/certificates.ts';
import { Daemon } from '../../test/support/daemon.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SERVICES = 50;

const inspect = (client: DaemonAddress) => timed(() => fetchApi(client, '/services/shop_0'));
const list = (client: DaemonAddress) => timed(() => fetchApi(client, '/services'));

async function update(client: DaemonAddress): Promise<number> {
  const { Spec, Version } = await fetchApi<Service>(client, '/services/shop_0');
  const body = { ...Spec, Labels: { ...Spec.Labels, version: String(Version.Index) } };
  return timed(() => fetchApi(client, `/services/shop_0/update?version=${Version.Index}`, { body }));
}

export const bench: Bench = {
  name: 'access',
  description: "API latency for the user of a stack; baseline: the same daemon's TLS listener, which has no roles",
  async *run({ quick, only = '', progress, signal }) {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-'));
    let daemon: Daemon | undefined;
    try {
      const { caFile, issue } = await createTestAuthority(directory, 'bench');
      const files = await issue('daemon');
      const address = `127.0.0.1:${await freePort()}`;
      const configuration = {
        listen: [address],
        tlsVerify: true,
        tlsCa: caFile,
        tlsCert: files.cert,
        tlsKey: files.key,
      };
      daemon = await Daemon.start({ engine: 'embedded', configuration });
      await daemon.initSwarm();
      const [ca, cert, key] = await Promise.all([caFile, files.cert, files.key].map((file) => readFile(file)));
      const trusted = { url: new URL(`tcp://${address}`), tls: { ca, cert, key } };
      for (let at = 0; at < SERVICES; at++)
        await fetchApi(trusted, '/services/create', {
          body: { ...stackService(`shop_${at}`), Mode: { Replicated: { Replicas: 0 } } },
        });
      const endpoint = await fetchApi<EndpointInfo>(trusted, '/ruche/v1/endpoint', {
        body: { Enabled: true, Port: await freePort() },
      });
      const [operator, viewer] = [await logIn(trusted, endpoint, 'operator'), await logIn(trusted, endpoint, 'viewer')];
      const cases = [
        { name: 'inspect a service', client: operator, sample: inspect },
        { name: 'update a service', client: operator, sample: update },
        { name: `list ${SERVICES} services`, client: operator, sample: list },
        { name: `list ${SERVICES} redacted services`, client: viewer, sample: list },
      ];
      for (const { name, client, sample } of cases.filter((each) => each.name.includes(only))) {
        progress(name);
        const pair = { measure: () => sample(client), baseline: () => sample(trusted) };
        const { samples, baseline } = await alternate(quick ? 1_000 : 5_000, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'access', case: name, unit: 'ms' }, samples, baseline);
      }
    } finally {
      await daemon?.dispose();
      await rm(directory, { recursive: true });
    }
  },
};

/** Creates a user with a role in the stack `shop`, and returns an address with that user's certificate. */
async function logIn(
  admin: DaemonAddress,
  { Port, CACertificate: ca }: EndpointInfo,
  Role: Role,
): Promise<DaemonAddress> {
  await fetchApi(admin, '/ruche/v1/users', {
    body: { Name: Role, Password: PASSWORD, Grants: [{ Role, Stack: 'shop' }] },
  });
  const url = new URL(`tcp://127.0.0.1:${Port}`);
  const { request: SigningRequest, privateKey: key } = await newSigningRequest();
  const body = { Username: Role, Password: PASSWORD, SigningRequest };
  const { Certificate: cert } = await fetchApi<SessionInfo>({ url, tls: { ca } }, '/ruche/v1/login', { body });
  return { url, tls: { ca, cert, key } };
}
