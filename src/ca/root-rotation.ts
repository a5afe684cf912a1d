import { X509Certificate } from 'node:crypto';
import type { Instant, Random } from '../base/index.ts';
import type { Cluster, SwarmSpec } from '../model/index.ts';
import { createRoot, crossSign, type KeyedCertificate, trustInfo } from './authority.ts';
import { parseCustomRoot } from './custom-root.ts';
import { caError } from './errors.ts';
import { createJoinToken } from './join-token.ts';
import { loadX509 } from './x509.ts';

export interface ChangeContext {
  /** Wall-clock time. */
  readonly now: Instant;
  readonly random: Random;
}

/**
 * Applies the CA part of a swarm update (`docker swarm ca --rotate`). Returns the same object if the root does not
 * change. `config` is the client's input; its signing key is stored here and must not be stored in the spec.
 *
 * - A changed `ForceRotate` starts a rotation to a generated root, and a supplied root starts a rotation to that root.
 * - A new rotation replaces one in progress. Supplying the current root cancels it.
 *
 * Throws the errors of `parseCustomRoot`. The leader's `root-rotation` loop completes the rotation.
 */
export async function changeRoot(
  cluster: Cluster,
  config: SwarmSpec['CAConfig'],
  { now, random }: ChangeContext,
): Promise<Cluster> {
  const customRoot = await parseCustomRoot(config, now);
  const { Internal } = cluster;
  const LastForcedRotation = Number(config?.ForceRotate ?? 0);
  if (customRoot === undefined) {
    if (LastForcedRotation === (Internal.LastForcedRotation ?? 0)) return cluster;
    return await startRotation(cluster, await createRoot(now), { LastForcedRotation, random });
  }
  if (customRoot.certificate === Internal.RootCACert) return cancelRotation(cluster, LastForcedRotation);
  if (customRoot.certificate === Internal.RootRotation?.CACert) {
    return { ...cluster, Internal: { ...Internal, LastForcedRotation } };
  }
  await requireDistinct(customRoot, Internal.RootCACert);
  return await startRotation(cluster, customRoot, { LastForcedRotation, random });
}

async function startRotation(
  cluster: Cluster,
  next: KeyedCertificate,
  { LastForcedRotation, random }: { readonly LastForcedRotation: number; readonly random: Random },
): Promise<Cluster> {
  const { Internal } = cluster;
  // Cross-sign with the current root, which all nodes trust, and not with the root of a rotation in progress.
  const signer = { certificate: Internal.RootCACert, privateKey: Internal.RootCAKey };
  const RootRotation = {
    CACert: next.certificate,
    CAKey: next.privateKey,
    CrossSignedCACert: await crossSign(next.certificate, signer),
    WorkerJoinToken: createJoinToken(next.certificate, random),
    ManagerJoinToken: createJoinToken(next.certificate, random),
  };
  return {
    ...cluster,
    // As in Swarm, this reports the current trust root together with the new issuer.
    TLSInfo: { ...trustInfo(next.certificate), TrustRoot: Internal.RootCACert },
    RootRotationInProgress: true,
    Internal: { ...Internal, RootRotation, LastForcedRotation },
  };
}

/** Cancels a rotation. Certificates from the abandoned root stay valid, because they chain to the current root. */
function cancelRotation(cluster: Cluster, LastForcedRotation: number): Cluster {
  const { RootRotation: _canceled, ...Internal } = cluster.Internal;
  return {
    ...cluster,
    TLSInfo: trustInfo(Internal.RootCACert),
    RootRotationInProgress: false,
    Internal: { ...Internal, LastForcedRotation },
  };
}

/** OpenSSL finds an issuer by subject and key identifier, so two roots must differ in at least one of them. */
async function requireDistinct(next: KeyedCertificate, current: string): Promise<void> {
  const [newRoot, oldRoot] = [new X509Certificate(next.certificate), new X509Certificate(current)];
  if (newRoot.publicKey.equals(oldRoot.publicKey)) throw caError('root-key-identical');
  if (newRoot.subject !== oldRoot.subject) return;
  const x509 = await loadX509();
  const hasKeyIdentifier = (root: string) =>
    new x509.X509Certificate(root).getExtension(x509.SubjectKeyIdentifierExtension) !== null;
  if (!hasKeyIdentifier(next.certificate) || !hasKeyIdentifier(current)) throw caError('root-same-name');
}
