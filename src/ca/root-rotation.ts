import { X509Certificate } from 'node:crypto';
import type { Instant, Random } from '../base/index.ts';
import { type Cluster, COMMAND, equalCanonical, type NodeId, newId, type SwarmSpec } from '../model/index.ts';
import { createRoot, crossSign, type KeyedCertificate, trustInfo } from './authority.ts';
import { parseCustomRoot } from './custom-root.ts';
import { caError } from './errors.ts';
import { crossSignExternally, externalCasOf } from './external-ca.ts';
import { createJoinToken } from './join-token.ts';
import { issueNodeCertificate } from './node-certificate.ts';
import { currentIssuer, trustedRoots } from './trust.ts';
import { isSamePublicKey, loadX509 } from './x509.ts';

export interface ChangeContext {
  /** Wall-clock time. */
  readonly now: Instant;
  readonly random: Random;
  /** The certificate that this manager presents to an external CA. */
  readonly client?: KeyedCertificate | undefined;
}

/**
 * Applies the CA part of a swarm update (`docker swarm ca --rotate`). Returns the same object if the root does not
 * change. `config` is the client's input; its signing key is stored here and must not be stored in the spec.
 *
 * - A changed `ForceRotate` starts a rotation to a generated root, and a supplied root starts a rotation to that root.
 * - A new rotation replaces one in progress. Supplying the current root cancels it.
 * - A root that is supplied without its key needs an external CA. If the managers had that key, they discard it.
 *
 * Throws the errors of `parseCustomRoot`, and if a new external CA does not work. The leader's `root-rotation` loop
 * completes the rotation.
 */
export async function changeRoot(
  cluster: Cluster,
  config: SwarmSpec['CAConfig'],
  context: ChangeContext,
): Promise<Cluster> {
  const changed = await withDesiredRoot(cluster, config, context);
  await checkIssuer(cluster, { ...changed, Spec: { CAConfig: config ?? {} } }, context);
  return changed;
}

async function withDesiredRoot(
  cluster: Cluster,
  config: SwarmSpec['CAConfig'],
  context: ChangeContext,
): Promise<Cluster> {
  const customRoot = await parseCustomRoot(config, context.now);
  const { Internal } = cluster;
  const LastForcedRotation = Number(config?.ForceRotate ?? 0);
  const forced = { ...cluster, Internal: { ...Internal, LastForcedRotation } };
  if (customRoot === undefined) {
    if (LastForcedRotation === (Internal.LastForcedRotation ?? 0)) return cluster;
    return await startRotation(forced, await createRoot(context.now), config, context);
  }
  if (customRoot.certificate === Internal.RootCACert) return cancelRotation(forced, customRoot.privateKey);
  if (customRoot.certificate === Internal.RootRotation?.CACert) {
    const RootRotation = { ...Internal.RootRotation, CAKey: customRoot.privateKey };
    return { ...forced, Internal: { ...forced.Internal, RootRotation } };
  }
  await requireDistinct(customRoot, Internal.RootCACert);
  return await startRotation(forced, customRoot, config, context);
}

/**
 * Checks that the cluster can still issue certificates after an update. Changed external CAs must sign a trial
 * certificate. Unchanged ones are not contacted, so that other settings can be updated while they are down.
 */
async function checkIssuer(before: Cluster, after: Cluster, { now, random, client }: ChangeContext): Promise<void> {
  const [old, issuer] = [currentIssuer(before), currentIssuer(after)];
  const config = after.Spec.CAConfig;
  const used = trustedRoots(after).flatMap((root) => externalCasOf(config, root, after.Internal.RootCACert));
  // Clients send the servers of a former root back with every update.
  const known = [...used, ...(before.Spec.CAConfig?.ExternalCAs ?? [])];
  if (config?.ExternalCAs?.some(({ CACert }) => !known.some((server) => server.CACert === CACert)))
    throw caError('external-ca-invalid', {
      reason: `its root is not the swarm's; use ${COMMAND.dockerSwarmCa} --rotate to change the root`,
    });
  if (!issuer.servers?.length) {
    if (issuer.privateKey !== '') return;
    throw caError('external-ca-missing', { root: after.RootRotationInProgress ? 'desired' : 'current' });
  }
  const settingsOf = ({ certificate, privateKey, servers = [] }: typeof issuer) => [
    certificate,
    privateKey,
    servers.map(({ URL, Options }) => [URL, Options ?? {}]),
  ];
  if (equalCanonical(settingsOf(old), settingsOf(issuer))) return;
  const identity = { nodeId: newId(random) as NodeId, clusterId: after.ID, role: 'worker' } as const;
  await issueNodeCertificate({ ...issuer, client }, identity, { now, expiryMs: 0 });
}

/** Cross-signs with the current root, which all nodes trust, and not with the root of a rotation in progress. */
function crossSignWithCurrent(
  { Internal, Spec }: Cluster,
  next: KeyedCertificate,
  config: SwarmSpec['CAConfig'],
  { now, client }: ChangeContext,
): Promise<string> {
  const { RootCACert: root, RootCAKey: privateKey } = Internal;
  if (privateKey !== '') return crossSign(next.certificate, { certificate: root, privateKey });
  // cfssl needs a request that is signed with the new root's key.
  if (next.privateKey === '') throw caError('external-ca-to-external');
  const servers = [config, Spec.CAConfig].map((from) => externalCasOf(from, root)).find(({ length }) => length > 0);
  if (servers === undefined) throw caError('external-ca-missing', { root: 'current' });
  return crossSignExternally(next, { root, servers, client }, now);
}

async function startRotation(
  cluster: Cluster,
  next: KeyedCertificate,
  config: SwarmSpec['CAConfig'],
  context: ChangeContext,
): Promise<Cluster> {
  const { Internal } = cluster;
  const { random } = context;
  const RootRotation = {
    CACert: next.certificate,
    CAKey: next.privateKey,
    CrossSignedCACert: await crossSignWithCurrent(cluster, next, config, context),
    WorkerJoinToken: createJoinToken(next.certificate, random),
    ManagerJoinToken: createJoinToken(next.certificate, random),
  };
  return {
    ...cluster,
    // As in Swarm, this reports the current trust root together with the new issuer.
    TLSInfo: { ...trustInfo(next.certificate), TrustRoot: Internal.RootCACert },
    RootRotationInProgress: true,
    Internal: { ...Internal, RootRotation },
  };
}

/** Cancels a rotation. Certificates from the abandoned root stay valid, because they chain to the current root. */
function cancelRotation(cluster: Cluster, RootCAKey: string): Cluster {
  const { RootRotation: _canceled, ...Internal } = cluster.Internal;
  return {
    ...cluster,
    TLSInfo: trustInfo(Internal.RootCACert),
    RootRotationInProgress: false,
    Internal: { ...Internal, RootCAKey },
  };
}

/** OpenSSL finds an issuer by subject and key identifier, so two roots must differ in at least one of them. */
async function requireDistinct(next: KeyedCertificate, current: string): Promise<void> {
  const [newRoot, oldRoot] = [new X509Certificate(next.certificate), new X509Certificate(current)];
  if (isSamePublicKey(newRoot.publicKey, oldRoot.publicKey)) throw caError('root-key-identical');
  if (newRoot.subject !== oldRoot.subject) return;
  const x509 = await loadX509();
  const hasKeyIdentifier = (root: string) =>
    new x509.X509Certificate(root).getExtension(x509.SubjectKeyIdentifierExtension) !== null;
  if (!hasKeyIdentifier(next.certificate) || !hasKeyIdentifier(current)) throw caError('root-same-name');
}
