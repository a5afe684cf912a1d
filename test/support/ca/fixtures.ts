import { createPrivateKey, createPublicKey, webcrypto } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:tls';
import type { Instant } from '../../../src/base/index.ts';
import { createRoot, type KeyedCertificate, trustInfo } from '../../../src/ca/authority.ts';
import {
  clientOptions,
  type ShownByServer,
  type ShownCertificate,
  serverOptions,
  shownByPeer,
  shownByServer,
} from '../../../src/ca/handshake.ts';
import { listed } from '../../../src/ca/issue.ts';
import { issueNodeCertificate } from '../../../src/ca/node-certificate.ts';
import { trustedRoots } from '../../../src/ca/trust.ts';
import { loadX509, toPem } from '../../../src/ca/x509.ts';
import type { Cluster, ClusterId, Node, NodeId, NodeRole } from '../../../src/model/index.ts';

/** For tests: roots as users bring them, and clusters and nodes with their certificates. */

export const HOUR = 3_600_000;
export const DAY = 24 * HOUR;

const KEYS = {
  'P-256': { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' },
  'P-384': { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' },
  'RSA 2048': rsa(2048, 'SHA-256'),
  'RSA 1024': rsa(1024, 'SHA-256'),
  'RSA with SHA-1': rsa(2048, 'SHA-1'),
} as const;

function rsa(modulusLength: number, hash: string) {
  return { name: 'RSASSA-PKCS1-v1_5', modulusLength, publicExponent: new Uint8Array([1, 0, 1]), hash };
}

export interface RootTraits {
  readonly key?: keyof typeof KEYS;
  readonly subject?: string;
  readonly isAuthority?: boolean;
  readonly pathLength?: number;
  readonly hasKeyIdentifier?: boolean;
  readonly validFrom?: Instant;
  readonly validUntil?: Instant;
  /** An ECDSA key on P-256 that there is already. */
  readonly privateKey?: string;
}

/** A self-signed certificate as people make them; good for ten years around `now` unless told otherwise. */
export async function foreignRoot(now: Instant, traits: RootTraits = {}): Promise<KeyedCertificate> {
  const { key = 'P-256', subject = 'CN=company-ca', isAuthority = true, hasKeyIdentifier = true } = traits;
  const x509 = await loadX509();
  const algorithm = KEYS[key];
  const keys =
    traits.privateKey === undefined
      ? await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
      : {
          privateKey: createPrivateKey(traits.privateKey).toCryptoKey(algorithm, true, ['sign']),
          publicKey: createPublicKey(traits.privateKey).toCryptoKey(algorithm, true, ['verify']),
        };
  const certificate = await x509.X509CertificateGenerator.createSelfSigned(
    {
      name: subject,
      keys,
      signingAlgorithm: { name: algorithm.name, hash: algorithm.hash },
      notBefore: new Date(traits.validFrom ?? now - DAY),
      notAfter: new Date(traits.validUntil ?? now + 3_650 * DAY),
      extensions: [
        new x509.BasicConstraintsExtension(isAuthority, traits.pathLength, true),
        ...(hasKeyIdentifier
          ? [await x509.SubjectKeyIdentifierExtension.create(keys.publicKey, false, webcrypto)]
          : []),
      ],
    },
    webcrypto,
  );
  const privateKey = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return {
    certificate: toPem('CERTIFICATE', new Uint8Array(certificate.rawData)),
    privateKey: toPem('PRIVATE KEY', new Uint8Array(privateKey)),
  };
}

const unborn = { Version: { Index: 1 }, CreatedAt: '', UpdatedAt: '' };

/** A cluster with a root of its own, or with this one. */
export async function clusterWithRoot(now: Instant, given?: KeyedCertificate): Promise<Cluster> {
  const root = given ?? (await createRoot(now));
  return {
    ...unborn,
    ID: 'c'.repeat(25) as ClusterId,
    Spec: {},
    TLSInfo: trustInfo(root.certificate),
    RootRotationInProgress: false,
    DefaultAddrPool: [],
    SubnetSize: 24,
    DataPathPort: 4789,
    Internal: {
      Revision: 1,
      RootCACert: root.certificate,
      RootCAKey: root.privateKey,
      WorkerJoinToken: 'worker',
      ManagerJoinToken: 'manager',
      Epoch: 1,
      FeatureLevel: 1,
    },
  };
}

/** A node, the certificate that it has, and the roots that it trusts. */
export interface Member {
  readonly node: Node;
  readonly own: KeyedCertificate;
  readonly roots: readonly string[];
}

/** A node of the cluster, `letter` in its id, whose certificate was issued at `now` for 90 days. */
export async function member(cluster: Cluster, letter: string, role: NodeRole, now: Instant): Promise<Member> {
  const nodeId = letter.repeat(25) as NodeId;
  const { RootCACert: certificate, RootCAKey: privateKey } = cluster.Internal;
  const identity = { nodeId, clusterId: cluster.ID, role };
  const own = await issueNodeCertificate({ certificate, privateKey }, identity, { now, expiryMs: 90 * DAY });
  const node: Node = {
    ...unborn,
    ID: nodeId,
    Spec: { Role: role, Availability: 'active' },
    Status: { State: 'ready' },
    Internal: { Revision: 1, Role: role, Membership: 'accepted', Certificates: [listed(own.certificate)] },
  };
  return { node, own, roots: trustedRoots(cluster) };
}

/** A real handshake on loopback: what the client learns of the server, and the server of the client. */
export async function meet(
  server: Pick<Member, 'own' | 'roots'>,
  client: Pick<Member, 'roots'> & Partial<Pick<Member, 'own'>>,
): Promise<{ readonly server: ShownByServer; readonly client: ShownCertificate | undefined }> {
  const listener = createServer(serverOptions(server.own, server.roots));
  const shown = new Promise<ShownCertificate | undefined>((resolve, reject) => {
    listener.once('tlsClientError', reject);
    listener.once('secureConnection', (socket) => {
      resolve(shownByPeer(socket, server.roots));
      socket.end();
    });
  });
  try {
    await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
    const { port } = listener.address() as AddressInfo; // a server that listens on a port has one
    const socket = connect({ ...clientOptions(client.own, client.roots), host: '127.0.0.1', port });
    await once(socket, 'secureConnect');
    const found = { server: shownByServer(socket), client: await shown };
    socket.destroy();
    return found;
  } finally {
    listener.close();
  }
}
