import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { createSecureContext } from 'node:tls';
import { type Instant, messageOf } from '../../../base/index.ts';
import { createRoot, crossSign } from '../../../ca/index.ts';
import type { Encodable, EndpointInfo, EndpointUpdate } from '../../../contract/index.ts';
import {
  advise,
  candidateNodes,
  DEFAULT_HTTPS_PORT,
  HTTPS_ENDPOINT_ID,
  type HttpsEndpoint,
  proxySettings,
  timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { crossCertificatesOf, type EndpointListener, isHostName } from '../../access/endpoint-listener.ts';
import { endpointOf, wallTime } from '../../access/identity.ts';
import { checkGrants, checkUnchanged, unsavedMeta } from '../../access/requests.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { discover } from './sso.ts';

const CA_NAME = 'ruche-endpoint-ca';
/** Rotations within a grace period extend the chain of the server's certificate. Clients limit its length. */
const MAX_CROSS_CERTIFICATES = 4;

const defaultSpec: HttpsEndpoint['Spec'] = { Enabled: false, Port: DEFAULT_HTTPS_PORT, Names: [], GroupGrants: [] };

export function endpointHandlers(ports: ApiPorts, listener: EndpointListener) {
  const inspect = async ({ signal }: Exchange) =>
    json({
      ...describeEndpoint(await consistentView(ports.swarm, signal), wallTime(ports)),
      Error: await listener.reconcile(),
    });
  return {
    'GET /endpoint': inspect,
    'POST /endpoint': async (exchange, body) => {
      await updateEndpoint(ports, body, exchange.signal);
      return inspect(exchange);
    },
    'POST /endpoint/rotate-ca': async (exchange, { GraceSeconds }) => {
      await rotateCa(ports, GraceSeconds * 1_000, exchange.signal);
      return inspect(exchange);
    },
  } satisfies Handlers;
}

/** Returns the URLs of the endpoint: its names, and then the address of each manager. */
export function endpointUrls(view: View): string[] {
  const { Spec = defaultSpec } = endpointOf(view) ?? {};
  const names = Spec.Names.filter((name) => !name.startsWith('*')).map((name) => (isIPv6(name) ? `[${name}]` : name));
  const managers = Array.from(view.find('node', 'has', 'managerStatus'), (node) =>
    node.ManagerStatus?.Addr.replace(/:\d+$/, ''),
  );
  // A setup over SSH adds the hosts of the managers as names, and those are usually their addresses too.
  const hosts = new Set([...names, ...managers.sort()]);
  return Spec.Enabled ? Array.from(hosts, (host) => `https://${host}:${Spec.Port}`) : [];
}

/** Returns the URL of the endpoint at the floating address, if that works on every node that can hold the address. */
function floatingUrl(view: View): string | undefined {
  const { Spec = defaultSpec, Internal } = endpointOf(view) ?? {};
  const clusterSpec = view.cluster()?.Spec;
  const address = proxySettings(clusterSpec)?.FloatingAddress;
  // A supplied certificate is for a name, which its owner can point to the address.
  if (address === undefined || !Spec.Enabled || Internal?.Tls) return undefined;
  const candidates = candidateNodes(clusterSpec, view.list('node'));
  const staysOnManagers = candidates.length > 0 && candidates.every(({ ManagerStatus }) => ManagerStatus !== undefined);
  return staysOnManagers ? `https://${address}:${Spec.Port}` : undefined;
}

function describeEndpoint(view: View, now: Instant): Encodable<EndpointInfo> {
  const { Version, Spec = defaultSpec, Internal } = endpointOf(view) ?? {};
  const Sso = Internal?.Sso && { ...Internal.Sso, ClientSecret: undefined };
  const rotation = Internal?.Rotation;
  return {
    Version: Version?.Index ?? 0,
    ...Spec,
    URLs: endpointUrls(view),
    FloatingURL: floatingUrl(view),
    CACertificate: Internal?.Tls ? undefined : Internal?.CACert,
    Rotation: rotation && {
      At: timestamp(rotation.At),
      // Clients verify a supplied certificate without the CA.
      GraceUntil: now < rotation.GraceUntil && !Internal?.Tls ? timestamp(rotation.GraceUntil) : undefined,
    },
    Sso,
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

/**
 * Replaces the CA and deletes its key. Managers stop accepting its client certificates with this commit. The old CA signs
 * the new one, so that its clients can still connect for `graceMs` and read the error that tells them to log in again.
 */
async function rotateCa(ports: ApiPorts, graceMs: number, signal: AbortSignal): Promise<void> {
  const before = endpointOf(await consistentView(ports.swarm, signal));
  if (before === undefined)
    throw invalid(advise`the HTTPS endpoint has no CA yet; run: ${{ Kind: 'enable-endpoint' }}`);
  const now = wallTime(ports);
  const Generation = (before.Internal.Rotation?.Generation ?? 0) + 1;
  // Each CA has its own name, because some clients take a certificate whose issuer is its subject for a root.
  const { certificate: CACert, privateKey: CAKey } = await createRoot(now, `${CA_NAME}-${Generation}`);
  const link = await crossSign(CACert, { certificate: before.Internal.CACert, privateKey: before.Internal.CAKey });
  const CrossCertificates = [link, ...crossCertificatesOf(before, now)].slice(0, MAX_CROSS_CERTIFICATES);
  // Without a grace period, no link is stored, so that a manager whose clock is behind cannot present one.
  const Rotation = {
    Generation,
    At: now,
    GraceUntil: now + graceMs,
    CrossCertificates: graceMs > 0 ? CrossCertificates : [],
  };
  const object = { ...before, Internal: { ...before.Internal, CACert, CAKey, Rotation } };
  await commit(ports.swarm, signal, 'the endpoint', () => ({
    preconditions: [{ kind: 'version', table: 'endpoint', id: before.ID, index: before.Version.Index }],
    changes: [{ kind: 'put', table: 'endpoint', object, newVersion: true }],
  }));
}

async function newEndpoint(now: Instant): Promise<HttpsEndpoint> {
  const { certificate: CACert, privateKey: CAKey } = await createRoot(now, CA_NAME);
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
