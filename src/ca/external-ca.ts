import { webcrypto, X509Certificate } from 'node:crypto';
import { type Instant, messageOf } from '../base/index.ts';
import type { SwarmSpec } from '../model/index.ts';
import type { KeyedCertificate } from './authority.ts';
import { type CfsslSigner, cfsslSign, type ExternalCa } from './cfssl.ts';
import { caError } from './errors.ts';
import { readSigningRequest } from './signing-request.ts';
import { isSamePublicKey, loadX509, signingKey, splitCertificates, toPem } from './x509.ts';

/** The cfssl profile that cross-signs a new root, as in Swarm. */
const CROSS_SIGN_PROFILE = 'CA';
/** The object identifiers of server and client authentication. */
const TLS_USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'];

/** Validates the URL and the options of an external CA without contacting it. Throws `external-ca-invalid`. */
export function checkExternalCa({ URL: text = '', Options = {} }: ExternalCa): void {
  const url = URL.parse(text);
  if (url?.protocol !== 'https:') throw caError('external-ca-invalid', { reason: 'its URL must start with https://' });
  // The URL appears in `docker info` and in the errors of joining nodes.
  if (url.username !== '' || url.password !== '')
    throw caError('external-ca-invalid', { reason: 'its URL must not contain credentials; use mutual TLS' });
  const unknown = Object.keys(Options).find((name) => name !== 'profile' && name !== 'label');
  if (unknown !== undefined)
    throw caError('external-ca-invalid', { reason: `unknown option ${unknown}; use cacert, profile or label` });
}

/** Returns the external CAs that sign with `root`. One that names no root belongs to `currentRoot`. Both are PEM. */
export function externalCasOf(config: SwarmSpec['CAConfig'], root: string, currentRoot = root): readonly ExternalCa[] {
  return (config?.ExternalCAs ?? []).filter(({ CACert }) => splitCertificates(CACert || currentRoot)[0] === root);
}

/**
 * Has an external CA sign a node's request, and returns the PEM certificate. The CA decides how long it is valid.
 *
 * The node wrote the request, and cfssl copies some of its fields. The certificate is therefore accepted only if it has
 * exactly the given names and cannot sign others.
 *
 * @throws `signing-request-invalid` or `external-ca-failed`
 */
export async function signExternally(
  signer: CfsslSigner,
  request: string,
  {
    O,
    OU,
    CN,
    hosts,
  }: { readonly O: string; readonly OU: string; readonly CN: string; readonly hosts: readonly string[] },
  now: Instant,
): Promise<string> {
  const publicKey = Buffer.from((await readSigningRequest(request)).rawData);
  const body = { certificate_request: request, subject: { CN, names: [{ O, OU }] }, hosts };
  const names = hosts.map((host) => `DNS:${host}`).sort();
  return await cfsslSign(signer, body, (pem) => {
    const certificate = new X509Certificate(pem);
    const { subject, subjectAltName = '', keyUsage = TLS_USAGES } = certificate;
    if (!certificate.publicKey.export({ type: 'spki', format: 'der' }).equals(publicKey)) return 'is for another key';
    if (subject !== `O=${O}\nOU=${OU}\nCN=${CN}` || subjectAltName.split(', ').sort().join() !== names.join())
      return 'does not have the requested names';
    if (certificate.ca) return 'is a CA certificate';
    if (!TLS_USAGES.every((usage) => keyUsage.includes(usage)))
      return 'lacks the usage "server auth" or "client auth"; add both to the signing profile';
    return findChainProblem(certificate, signer.root, now);
  });
}

/** Like `crossSign`, for a current root whose key only an external CA has. Throws `external-ca-cross-sign`. */
export async function crossSignExternally(next: KeyedCertificate, signer: CfsslSigner, now: Instant): Promise<string> {
  const x509 = await loadX509();
  const template = new x509.X509Certificate(next.certificate);
  const root = new X509Certificate(next.certificate);
  const { key, algorithm } = signingKey(next.privateKey);
  const request = await x509.Pkcs10CertificateRequestGenerator.create(
    {
      name: template.subjectName,
      keys: { privateKey: key, publicKey: await template.publicKey.export(webcrypto) },
      signingAlgorithm: algorithm,
      extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
    },
    webcrypto,
  );
  const keyIdOf = (pem: string) =>
    new x509.X509Certificate(pem).getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const keyId = keyIdOf(next.certificate);
  const body = {
    certificate_request: toPem('CERTIFICATE REQUEST', new Uint8Array(request.rawData)),
    profile: CROSS_SIGN_PROFILE,
  };
  return await cfsslSign(signer, body, (pem) => {
    const certificate = new X509Certificate(pem);
    if (!certificate.ca) return 'is not a CA certificate';
    const isSameKey =
      isSamePublicKey(certificate.publicKey, root.publicKey) && (keyId === undefined || keyId === keyIdOf(pem));
    if (!isSameKey || certificate.subject !== root.subject)
      return "does not have the new root's subject and key identifier";
    return findChainProblem(certificate, signer.root, now);
  }).catch((cause: unknown) => {
    throw caError('external-ca-cross-sign', { reason: messageOf(cause), cause });
  });
}

function findChainProblem(certificate: X509Certificate, rootPem: string, now: Instant): string | undefined {
  const root = new X509Certificate(rootPem);
  if (!certificate.checkIssued(root) || !certificate.verify(root.publicKey)) return 'is signed by another root';
  if (now < certificate.validFromDate.getTime() || now > certificate.validToDate.getTime())
    return `is only valid from ${certificate.validFrom} to ${certificate.validTo}; check the clocks`;
  return undefined;
}
