/**
 * The cluster's certificate authority, join tokens, and the node's key file.
 *
 * - Certificates follow Swarm: ECDSA P-256, subject O=cluster OU=role CN=node, and an hour of clock skew tolerance at
 *   both ends.
 * - A manager accepts only the certificates that the store lists for a node, and takes the node's role from the store.
 *   Nodes without a store verify against the root only.
 * - Keys and tokens never appear in errors, logs, process arguments or environment variables.
 */
export { createRoot, type KeyedCertificate, trustInfo } from './authority.ts';
export { type BackupMetadata, encryptBackup, openBackup } from './backup-file.ts';
export { type CertificateInfo, parseNodeCertificate, validUntil } from './certificate-info.ts';
export { parseCustomRoot } from './custom-root.ts';
export { caError } from './errors.ts';
export {
  clientOptions,
  type PeerCertificate,
  peerCertificate,
  type ServerCertificate,
  serverCertificate,
  serverOptions,
} from './handshake.ts';
export { type CertifyOptions, certificateEntry, certify, recordCertificateUse } from './issue.ts';
export { JoinLimiter } from './join-limiter.ts';
export {
  createJoinToken,
  isRootOfToken,
  parseJoinToken,
  roleOfToken,
  rotateJoinTokens,
} from './join-token.ts';
export { type Lock, type NodeKeys, readKeyFile, type StoredIdentity, writeKeyFile } from './key-file.ts';
export { desiredLock, KeyStore, type KeyStoreOptions, type RekeyableLog } from './key-store.ts';
export { type Issuer, issueNodeCertificate, type NodeIdentity, signNodeCertificate } from './node-certificate.ts';
export { type Rate, RateLimit } from './rate-limit.ts';
export { type RenewalState, renewalReason, renewalRetryDelayMs, renewalTime } from './renewal.ts';
export { type ChangeContext, changeRoot } from './root-rotation.ts';
export { newSigningRequest } from './signing-request.ts';
export { currentIssuer, nodeTlsInfo, trustedRoots } from './trust.ts';
export { changeUnlockKey, createUnlockKey, parseUnlockKey } from './unlock-key.ts';
export {
  type AcceptedPeer,
  type ManagerVerdict,
  mayBeNewerThanStore,
  type NodeRegistry,
  type PeerRejection,
  type PeerRejectionReason,
  type PeerVerdict,
  type VerifyOptions,
  verifyManager,
  verifyPeer,
} from './verify-peer.ts';
