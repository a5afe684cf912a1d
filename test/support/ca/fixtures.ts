import { createPrivateKey, createPublicKey, webcrypto } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import type { Instant } from '../../../src/base/index.ts';
import { createRoot, type KeyedCertificate, trustInfo } from '../../../src/ca/authority.ts';
import { parseNodeCertificate } from '../../../src/ca/certificate-info.ts';
import {
  clientOptions,
  type PeerCertificate,
  peerCertificate,
  type ServerCertificate,
  serverOptions,
} from '../../../src/ca/handshake.ts';
import { certificateEntry } from '../../../src/ca/issue.ts';
import { issueNodeCertificate } from '../../../src/ca/node-certificate.ts';
import { trustedRoots } from '../../../src/ca/trust.ts';
import { loadX509, toPem } from '../../../src/ca/x509.ts';
import type { Cluster, ClusterId, Node, NodeId, NodeRole } from '../../../src/model/index.ts';

/** Test fixtures for user-supplied roots, clusters, and nodes with certificates. */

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

export interface RootOptions {
  readonly key?: keyof typeof KEYS;
  readonly subject?: string;
  readonly isAuthority?: boolean;
  readonly pathLength?: number;
  readonly hasKeyIdentifier?: boolean;
  readonly validFrom?: Instant;
  readonly validUntil?: Instant;
  /** An existing ECDSA P-256 key to use instead of a new one. */
  readonly privateKey?: string;
}

/**
 * Creates a self-signed certificate such as a user would supply. By default it is valid from a day before `now` for ten
 * years.
 */
export async function foreignRoot(now: Instant, options: RootOptions = {}): Promise<KeyedCertificate> {
  const { key = 'P-256', subject = 'CN=company-ca', isAuthority = true, hasKeyIdentifier = true } = options;
  const x509 = await loadX509();
  const algorithm = KEYS[key];
  const keys =
    options.privateKey === undefined
      ? await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
      : {
          privateKey: createPrivateKey(options.privateKey).toCryptoKey(algorithm, true, ['sign']),
          publicKey: createPublicKey(options.privateKey).toCryptoKey(algorithm, true, ['verify']),
        };
  const certificate = await x509.X509CertificateGenerator.createSelfSigned(
    {
      name: subject,
      keys,
      signingAlgorithm: { name: algorithm.name, hash: algorithm.hash },
      notBefore: new Date(options.validFrom ?? now - DAY),
      notAfter: new Date(options.validUntil ?? now + 3_650 * DAY),
      extensions: [
        new x509.BasicConstraintsExtension(isAuthority, options.pathLength, true),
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

const objectMeta = { Version: { Index: 1 }, CreatedAt: '', UpdatedAt: '' };

/** Creates a cluster with the given root, or with a generated one. */
export async function clusterWithRoot(now: Instant, customRoot?: KeyedCertificate): Promise<Cluster> {
  const root = customRoot ?? (await createRoot(now));
  return {
    ...objectMeta,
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
      FeatureLevel: 6,
    },
  };
}

/** A node with its certificate and trusted roots. */
export interface CertifiedNode {
  readonly node: Node;
  readonly credentials: KeyedCertificate;
  readonly roots: readonly string[];
}

/** Creates a node whose ID repeats `letter`, with a 90-day certificate issued at `now`. */
export async function member(cluster: Cluster, letter: string, role: NodeRole, now: Instant): Promise<CertifiedNode> {
  const nodeId = letter.repeat(25) as NodeId;
  const { RootCACert: certificate, RootCAKey: privateKey } = cluster.Internal;
  const identity = { nodeId, clusterId: cluster.ID, role };
  const credentials = await issueNodeCertificate({ certificate, privateKey }, identity, { now, expiryMs: 90 * DAY });
  const node: Node = {
    ...objectMeta,
    ID: nodeId,
    Spec: { Role: role, Availability: 'active' },
    Status: { State: 'ready' },
    Internal: {
      Revision: 1,
      Role: role,
      Membership: 'accepted',
      Certificates: [certificateEntry(credentials.certificate)],
    },
  };
  return { node, credentials, roots: trustedRoots(cluster) };
}

/** Performs a real TLS handshake on loopback and returns the certificate that each side presented. */
export async function runHandshake(
  server: Pick<CertifiedNode, 'credentials' | 'roots'>,
  client: Pick<CertifiedNode, 'roots'> & Partial<Pick<CertifiedNode, 'credentials'>>,
): Promise<{ readonly server: ServerCertificate; readonly client: PeerCertificate | undefined }> {
  const listener = createServer(serverOptions(server.credentials, server.roots));
  const clientCertificate = new Promise<PeerCertificate | undefined>((resolve, reject) => {
    listener.once('tlsClientError', reject);
    listener.once('secureConnection', (socket) => {
      resolve(peerCertificate(socket, server.roots));
      socket.end();
    });
  });
  try {
    await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
    const { port } = listener.address() as AddressInfo; // A TCP server always returns an AddressInfo.
    const socket = connect({ ...clientOptions(client.credentials, client.roots), host: '127.0.0.1', port });
    await once(socket, 'secureConnect');
    const result = { server: serverCertificate(socket), client: await clientCertificate };
    socket.destroy();
    return result;
  } finally {
    listener.close();
  }
}

/** Returns the server's certificate after the handshake of a connection made with `clientOptions`. */
function serverCertificate(socket: TLSSocket): ServerCertificate {
  const certificate = socket.getPeerX509Certificate();
  return {
    isTrusted: socket.authorized,
    ...(socket.authorized ? {} : { problem: String(socket.authorizationError) }),
    info: certificate && parseNodeCertificate(certificate),
  };
}
