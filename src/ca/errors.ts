import { type CodeOf, defineErrors, invalidArgument } from '../base/index.ts';
import { COMMAND, quoteCommand } from '../model/index.ts';

export const caError = defineErrors({
  'join-token-malformed': { kind: 'invalid', message: () => 'invalid join token' },
  'key-file-unreadable': {
    kind: 'internal',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `cannot use the key file ${file}: ${reason}. The cluster state on this node cannot be read without it. Restore it from a backup, ` +
      'or remove the state directory to start over',
  },
  'server-certificate-unusable': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the certificate is unusable: ${reason}`,
  },
  'unlock-key-malformed': { kind: 'invalid', message: () => 'invalid key string' },
  'unlock-key-wrong': { kind: 'unauthorized', message: () => 'swarm could not be unlocked: invalid key provided' },
  'backup-unreadable': { kind: 'invalid', message: () => 'the file is not a Ruche backup' },
  'backup-version': {
    kind: 'invalid',
    message: ({ version, supported }: { version: number; supported: number }) =>
      `the backup has format version ${version}, but this version of Ruche requires ${supported}: restore it with the version of Ruche that created it`,
  },
  'backup-key-wrong': {
    kind: 'unauthorized',
    message: () =>
      'failed to decrypt the backup: the passphrase or unlock key is wrong, or the start of the file is damaged',
  },
  'backup-damaged': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the backup is damaged: ${reason}`,
  },
  'backup-managers-live': {
    kind: 'conflict',
    message: ({ addresses }: { addresses: string }) =>
      `other managers of this swarm are still running (${addresses}), and restoring would replace their state with this backup. To replace one manager, run "${COMMAND.join}" on this host. If the swarm does not work, run ${quoteCommand({ Kind: 'show-status' })} on one of them for advice. To restore anyway, add --force`,
  },
  'backup-without-key': {
    kind: 'invalid',
    message: () =>
      "a backup contains the swarm's keys and must be encrypted: provide a passphrase with --passphrase-file, or enable --autolock to use the unlock key",
  },
  'signing-request-invalid': invalidArgument(
    ({ reason }: { reason: string }) => `invalid certificate signing request: ${reason}`,
  ),

  'external-ca-invalid': invalidArgument(({ reason }: { reason: string }) => `invalid external CA: ${reason}`),
  'external-ca-missing': invalidArgument(
    ({ root }: { root: 'current' | 'desired' }) =>
      `there must be at least one valid, reachable external CA corresponding to the ${root} CA certificate, because the managers do not have its key: use --external-ca, or provide the key with "${COMMAND.dockerSwarmCa} --rotate --ca-cert FILE --ca-key FILE"`,
  ),
  'external-ca-root-missing': invalidArgument(
    () =>
      `the root certificate of the external CA is required: add cacert=FILE to --external-ca. If your docker CLI does not send it, create the swarm without --external-ca, and then run "${COMMAND.dockerSwarmCa} --rotate --ca-cert FILE --external-ca ..."`,
  ),
  'external-ca-to-external': invalidArgument(
    () =>
      `rotating from one external CA to a different external CA is not supported: run ${quoteCommand({ Kind: 'rotate-ca' })} without options first`,
  ),
  'external-ca-response': {
    kind: 'unavailable',
    message: ({ problem }: { problem: string }) => `the server returned ${problem}`,
  },
  'external-ca-failed': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `the external CA did not issue a certificate (${reason})`,
  },
  'external-ca-cross-sign': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `unable to generate a cross-signed certificate for root rotation: ${reason}. The server needs a profile named "CA" that signs CA certificates`,
  },

  // Errors for a user-supplied root CA, in the order in which they are checked.
  'root-certificates-multiple': invalidArgument(
    () => 'the desired CA certificate cannot contain multiple certificates',
  ),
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
      'the new CA certificate has the same subject as the current one and no key identifier, so nodes cannot distinguish them: ' +
      'create it with the subjectKeyIdentifier extension or with a different subject',
  ),
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    ca: CodeOf<typeof caError>;
  }
}
