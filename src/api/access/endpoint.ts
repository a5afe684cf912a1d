import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { createSecureContext } from 'node:tls';
import { type Instant, messageOf } from '../../base/index.ts';
import { createRoot } from '../../ca/index.ts';
import { DEFAULT_HTTPS_PORT, HTTPS_ENDPOINT_ID, type HttpsEndpoint } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import { json } from '../http/response.ts';
import { route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { commit, consistentView } from '../swarm/manager-access.ts';
import type { Operation } from '../v1/openapi.ts';
import { type EndpointListener, isHostName } from './endpoint-listener.ts';
import { invalid } from './errors.ts';
import { endpointOf, wallTime } from './identity.ts';
import { checkGrants, checkUnchanged, readRequest, unsavedMeta } from './requests.ts';
import { type EndpointUpdate, endpointSchema, endpointUpdateSchema } from './schemas.ts';
import { discover } from './sso.ts';

const defaultSpec: HttpsEndpoint['Spec'] = { Enabled: false, Port: DEFAULT_HTTPS_PORT, Names: [], GroupGrants: [] };

export function endpointOperations(ports: ApiPorts, listener: EndpointListener): readonly Operation[] {
  const inspect = async ({ signal }: Exchange) =>
    json({ ...describeEndpoint(await consistentView(ports.swarm, signal)), Error: await listener.reconcile() });
  return [
    {
      id: 'getEndpoint',
      summary: 'Get the settings of the HTTPS endpoint and of single sign-on',
      response: endpointSchema,
      route: route('GET /ruche/v1/endpoint', 'endpoint', 'read', inspect),
    },
    {
      id: 'updateEndpoint',
      summary: 'Change the given settings of the HTTPS endpoint and of single sign-on',
      request: endpointUpdateSchema,
      response: endpointSchema,
      route: route('POST /ruche/v1/endpoint', 'endpoint', 'update', async (exchange) => {
        await updateEndpoint(ports, await readRequest(exchange, endpointUpdateSchema), exchange.signal);
        return inspect(exchange);
      }),
    },
  ];
}

function describeEndpoint(view: View): object {
  const { Version, Spec = defaultSpec, Internal } = endpointOf(view) ?? {};
  const names = Spec.Names.filter((name) => !name.startsWith('*')).map((name) => (isIPv6(name) ? `[${name}]` : name));
  const managers = Array.from(view.find('node', 'has', 'managerStatus'), (node) =>
    node.ManagerStatus?.Addr.replace(/:\d+$/, ''),
  );
  return {
    Version: Version?.Index ?? 0,
    ...Spec,
    URLs: Spec.Enabled ? [...names, ...managers.sort()].map((host) => `https://${host}:${Spec.Port}`) : [],
    CACertificate: Internal?.Tls ? undefined : Internal?.CACert,
    Sso: Internal?.Sso && { ...Internal.Sso, ClientSecret: undefined },
  };
}

async function updateEndpoint(ports: ApiPorts, update: EndpointUpdate, signal: AbortSignal): Promise<void> {
  const { Version, Tls: newTls, Sso: newSso, ...fields } = update;
  const badName = fields.Names?.find((name) => !isHostName(name));
  if (badName !== undefined) throw invalid(`${badName} is neither a DNS name nor an IP address`);
  for (const { Grants } of fields.GroupGrants ?? []) checkGrants(Grants);
  if (newTls) checkCertificate(newTls.Certificate, newTls.Key, wallTime(ports));
  if (newSso) await discover(newSso);
  const initial = endpointOf(await consistentView(ports.swarm, signal)) ?? (await newEndpoint(wallTime(ports)));
  await commit(ports.swarm, signal, 'the endpoint', (view) => {
    const stored = endpointOf(view) ?? initial;
    checkUnchanged(stored, Version);
    const Spec = { ...stored.Spec, ...fields };
    const [publisher] =
      Spec.Enabled && (fields.Enabled || fields.Port) ? view.find('service', 'port', `tcp/${Spec.Port}`) : [];
    if (publisher !== undefined)
      throw invalid(`service ${publisher.Spec.Name} publishes port ${Spec.Port}; choose another port`);
    const { Tls: oldTls, Sso: oldSso, ...internal } = stored.Internal;
    const { Tls = oldTls, Sso = oldSso } = update;
    const object = { ...stored, Spec, Internal: { ...internal, ...(Tls && { Tls }), ...(Sso && { Sso }) } };
    const target = { table: 'endpoint', id: stored.ID } as const;
    const revision = internal.Revision;
    return {
      preconditions: [revision === 0 ? { kind: 'absent', ...target } : { kind: 'revision', ...target, revision }],
      changes: [{ kind: 'put', table: 'endpoint', object, newVersion: true }],
    };
  });
}

async function newEndpoint(now: Instant): Promise<HttpsEndpoint> {
  const { certificate: CACert, privateKey: CAKey } = await createRoot(now, 'ruche-endpoint-ca');
  return { ID: HTTPS_ENDPOINT_ID, ...unsavedMeta, Spec: defaultSpec, Internal: { Revision: 0, CACert, CAKey } };
}

function checkCertificate(cert: string, key: string, now: Instant): void {
  try {
    const leaf = new X509Certificate(cert);
    if (!leaf.checkPrivateKey(createPrivateKey(key))) throw new Error('the key does not belong to it');
    if (leaf.validToDate.getTime() < now) throw new Error('it has expired');
    createSecureContext({ cert, key });
  } catch (error) {
    throw invalid(`the certificate is unusable (${messageOf(error)}); supply a PEM chain and its unencrypted key`);
  }
}
