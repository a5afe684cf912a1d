import { type CodeOf, defineErrors, invalidArgument } from '../base/index.ts';

export const caError = defineErrors({
  'join-token-malformed': { kind: 'invalid', message: () => 'invalid join token' },
  'key-file-unreadable': {
    kind: 'internal',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `the key file ${file} can't be used: ${reason}. Without it the cluster state on this node can't be read. Restore it from a backup, ` +
      'or remove the state directory to begin anew',
  },
  'unlock-key-malformed': { kind: 'invalid', message: () => 'invalid key string' },
  'unlock-key-wrong': { kind: 'unauthorized', message: () => 'swarm could not be unlocked: invalid key provided' },
  'backup-unreadable': { kind: 'invalid', message: () => 'this is no backup of a swarm' },
  'backup-newer': {
    kind: 'invalid',
    message: ({ version, known }: { version: number; known: number }) =>
      `the backup has format ${version}, and this version of Ruche reads up to ${known}: take a newer one`,
  },
  'backup-key-wrong': {
    kind: 'unauthorized',
    message: () =>
      'the backup does not open: it was sealed with another passphrase or unlock key, or its beginning was changed',
  },
  'backup-damaged': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the backup is damaged: ${reason}`,
  },
  'backup-managers-live': {
    kind: 'conflict',
    message: ({ addresses }: { addresses: string }) =>
      `other managers of this swarm still run (${addresses}), and would give up all that they know for this backup. To replace one manager, join this machine with "docker swarm join"; where they have lost their majority, use "docker swarm init --force-new-cluster" on one of them. To go back to the backup all the same, add --force`,
  },
  'backup-without-key': {
    kind: 'invalid',
    message: () =>
      'a backup holds the keys of the swarm: give a passphrase to seal it with (--passphrase-file), or turn --autolock on, whose unlock key does it',
  },
  'signing-request-invalid': invalidArgument(
    ({ reason }: { reason: string }) => `the request for a certificate is refused: ${reason}`,
  ),

  // The root that a user brings, in the order in which it is checked.
  'external-ca-refused': {
    kind: 'notImplemented',
    message: () =>
      'authorities outside of the swarm (--external-ca, or --ca-cert without --ca-key) do not sign its certificates: ' +
      'give the certificate and the key of one with --ca-cert and --ca-key, and the managers sign with it',
  },
  'root-certificates-several': invalidArgument(() => 'the desired CA certificate cannot contain multiple certificates'),
  'root-certificate-invalid': invalidArgument(
    ({ reason }: { reason: string }) => `error while validating Root CA Certificate: ${reason}`,
  ),
  'root-signature-unsupported': invalidArgument(
    ({ algorithm }: { algorithm: string }) => `unsupported signature algorithm: ${algorithm}`,
  ),
  'root-expires-soon': invalidArgument(() => 'CA certificate expires too soon'),
  'root-key-unsupported': invalidArgument(
    () =>
      'unsupported key of the CA certificate: it must be RSA of 2048 bits or more, or ECDSA on P-256, P-384 or P-521',
  ),
  'root-key-malformed': invalidArgument(({ reason }: { reason: string }) => `malformed private key: ${reason}`),
  'root-key-mismatch': invalidArgument(() => 'certificate key mismatch'),
  'root-key-identical': invalidArgument(() => 'Cannot update to a cert with an identical key'),
  'root-same-name': invalidArgument(
    () =>
      'the new CA certificate has the subject of the current one, and no key identifier by which nodes could tell them apart: ' +
      'make it with the extension subjectKeyIdentifier, or with another subject',
  ),
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    ca: CodeOf<typeof caError>;
  }
}
