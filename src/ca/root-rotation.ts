import { X509Certificate } from 'node:crypto';
import type { Instant, Random } from '../base/index.ts';
import type { Cluster, SwarmSpec } from '../model/index.ts';
import { createRoot, crossSign, type KeyedCertificate, trustInfo } from './authority.ts';
import { ownRoot } from './custom-root.ts';
import { caError } from './errors.ts';
import { createJoinToken } from './join-token.ts';
import { loadX509 } from './x509.ts';

export interface ChangeContext {
  /** Wall time. */
  readonly now: Instant;
  readonly random: Random;
}

/**
 * The cluster after an update of its settings as far as its root is concerned (`docker swarm ca --rotate`); the same object when that
 * stays. `config` is what the client sent: the key in it is kept here and must not stand in the spec that is stored.
 * - A number in `ForceRotate` that is not the last one begins a rotation, to a root that is made here or to the one that is given.
 * - A second rotation takes the place of one that is under way; the root in force gives it up.
 * Refuses as `ownRoot` does. The leader's loop `root-rotation` does the rest.
 */
export async function changeRoot(
  cluster: Cluster,
  config: SwarmSpec['CAConfig'],
  { now, random }: ChangeContext,
): Promise<Cluster> {
  const own = await ownRoot(config, now);
  const { Internal } = cluster;
  const LastForcedRotation = Number(config?.ForceRotate ?? 0);
  if (own === undefined) {
    if (LastForcedRotation === (Internal.LastForcedRotation ?? 0)) return cluster;
    return await begin(cluster, await createRoot(now), { LastForcedRotation, random });
  }
  if (own.certificate === Internal.RootCACert) return giveUp(cluster, LastForcedRotation);
  if (own.certificate === Internal.RootRotation?.CACert) {
    return { ...cluster, Internal: { ...Internal, LastForcedRotation } };
  }
  await requireDistinct(own, Internal.RootCACert);
  return await begin(cluster, own, { LastForcedRotation, random });
}

async function begin(
  cluster: Cluster,
  next: KeyedCertificate,
  { LastForcedRotation, random }: { readonly LastForcedRotation: number; readonly random: Random },
): Promise<Cluster> {
  const { Internal } = cluster;
  // Signed by the root in force, which all nodes trust, and not by that of a rotation under way.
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
    // As Swarm shows it: the root that counts, and the issuer that certificates are to have.
    TLSInfo: { ...trustInfo(next.certificate), TrustRoot: Internal.RootCACert },
    RootRotationInProgress: true,
    Internal: { ...Internal, RootRotation, LastForcedRotation },
  };
}

/** Nodes that have a certificate of the other root already keep it until they renew: it leads to this one. */
function giveUp(cluster: Cluster, LastForcedRotation: number): Cluster {
  const { RootRotation: _given, ...Internal } = cluster.Internal;
  return {
    ...cluster,
    TLSInfo: trustInfo(Internal.RootCACert),
    RootRotationInProgress: false,
    Internal: { ...Internal, LastForcedRotation },
  };
}

/** OpenSSL finds an issuer by subject and key identifier: two roots that differ in neither would break each other's certificates. */
async function requireDistinct(next: KeyedCertificate, current: string): Promise<void> {
  const [newRoot, oldRoot] = [new X509Certificate(next.certificate), new X509Certificate(current)];
  if (newRoot.publicKey.equals(oldRoot.publicKey)) throw caError('root-key-identical');
  if (newRoot.subject !== oldRoot.subject) return;
  const x509 = await loadX509();
  const isMarked = (root: string) =>
    new x509.X509Certificate(root).getExtension(x509.SubjectKeyIdentifierExtension) !== null;
  if (!isMarked(next.certificate) || !isMarked(current)) throw caError('root-same-name');
}
