import { webcrypto } from 'node:crypto';
import type { Name, PublicKey } from '@peculiar/x509';
import type { Instant } from '../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS, type KeyedCertificate } from './authority.ts';
import type { ExternalCa } from './cfssl.ts';
import { signExternally } from './external-ca.ts';
import { newSigningRequest, readSigningRequest } from './signing-request.ts';
import { loadX509, newSerialNumber, type SigningKey, signingKey, toPem } from './x509.ts';

/** The DNS name in every manager's certificate, which agents verify. */
export const MANAGER_NAME = 'swarm-manager';
const WORKER_NAME = 'swarm-worker';
const AUTHORITY_NAME = 'swarm-ca';

/** The identity in a node certificate. As in SwarmKit, the subject is O=cluster ID, OU=role, CN=node ID. */
export interface NodeIdentity {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly role: NodeRole;
}

/** A signing root, with the cross-signed intermediates that chain it to older roots that nodes may still trust. */
export interface Issuer extends KeyedCertificate {
  readonly intermediates?: readonly string[];
  /** The root's external CAs. If there are any, they sign instead of `privateKey`, which may then be empty. */
  readonly servers?: readonly ExternalCa[];
  /** The certificate that this manager presents to `servers`. */
  readonly client?: KeyedCertificate | undefined;
}

export interface Validity {
  readonly now: Instant;
  readonly expiryMs: number;
  /** Defaults to one hour before `now`, to allow for clock skew. */
  readonly validFrom?: Instant;
}

/**
 * Signs a certificate for the public key in `request` and appends the issuer's intermediates. It is valid for
 * `expiryMs`, plus an hour at each end. Only the key is taken from the request; the subject comes from `identity`.
 *
 * @throws `signing-request-invalid` or `external-ca-failed`
 */
export async function signNodeCertificate(
  issuer: Issuer,
  request: string,
  identity: NodeIdentity,
  validity: Validity,
): Promise<string> {
  const { certificate: root, servers = [], client } = issuer;
  const leaf =
    servers.length > 0
      ? await signExternally({ root, servers, client }, request, namesOf(identity), validity.now)
      : await sign(issuer, await readSigningRequest(request), identity, validity);
  return [leaf, ...(issuer.intermediates ?? [])].join('');
}

/** Generates a key and has `issuer` sign its certificate, without a request to a manager. */
export async function issueNodeCertificate(
  issuer: Issuer,
  identity: NodeIdentity,
  validity: Validity,
): Promise<KeyedCertificate> {
  const { request, privateKey } = await newSigningRequest();
  return { certificate: await signNodeCertificate(issuer, request, identity, validity), privateKey };
}

interface ParsedIssuer extends KeyedCertificate {
  readonly subjectName: Name;
  readonly keyId: string | undefined;
  readonly signing: SigningKey;
}

let lastIssuer: ParsedIssuer | undefined;

/** Remembers the last issuer, because thousands of nodes may join or renew their certificates in a row. */
async function parseIssuer({ certificate, privateKey }: Issuer): Promise<ParsedIssuer> {
  const x509 = await loadX509();
  if (lastIssuer?.certificate === certificate && lastIssuer.privateKey === privateKey) return lastIssuer;
  const root = new x509.X509Certificate(certificate);
  const keyId = root.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  lastIssuer = { certificate, privateKey, subjectName: root.subjectName, keyId, signing: signingKey(privateKey) };
  return lastIssuer;
}

function namesOf({ clusterId, role, nodeId }: NodeIdentity) {
  const OU = role === 'manager' ? MANAGER_NAME : WORKER_NAME;
  return { O: clusterId, OU, CN: nodeId, hosts: [OU, nodeId, ...(role === 'manager' ? [AUTHORITY_NAME] : [])] };
}

async function sign(issuer: Issuer, publicKey: PublicKey, identity: NodeIdentity, validity: Validity): Promise<string> {
  const x509 = await loadX509();
  const { subjectName, keyId, signing } = await parseIssuer(issuer);
  const { O, OU, CN, hosts } = namesOf(identity);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject: [{ O: [O] }, { OU: [OU] }, { CN: [CN] }],
      issuer: subjectName,
      notBefore: new Date(validity.validFrom ?? validity.now - CLOCK_TOLERANCE_MS),
      notAfter: new Date(validity.now + validity.expiryMs + CLOCK_TOLERANCE_MS),
      signingAlgorithm: signing.algorithm,
      publicKey,
      signingKey: signing.key,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment, true),
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
        new x509.SubjectAlternativeNameExtension(hosts.map((value) => ({ type: 'dns', value }))),
        // A cluster's old and new roots have the same subject, so only the key identifier distinguishes them.
        ...(keyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(keyId)]),
      ],
    },
    webcrypto,
  );
  return toPem('CERTIFICATE', new Uint8Array(certificate.rawData));
}
