/**
 * The cluster's certificate authority, join tokens, and the node's key file.
 *
 * - Certificates follow Swarm: ECDSA P-256, subject O=cluster OU=role CN=node, and an hour of clock skew tolerance at
 *   both ends.
 * - A manager accepts only the certificates that the store lists for a node, and takes the node's role from the store.
 *   Nodes without a store verify against the root only.
 * - Keys and tokens never appear in errors, logs, process arguments or environment variables.
 */
export { createRoot, crossSign, type KeyedCertificate, trustInfo } from './authority.ts';
export { type BackupMetadata, encryptBackup, openBackup } from './backup-file.ts';
export { type CertificateInfo, parseNodeCertificate, validUntil } from './certificate-info.ts';
export { initialIssuer, parseCustomRoot } from './custom-root.ts';
export { signEndpointCertificate } from './endpoint-certificates.ts';
export { caError } from './errors.ts';
export {
  clientOptions,
  type PeerCertificate,
  peerCertificate,
  type ServerCertificate,
  serverOptions,
} from './handshake.ts';
export { certificateEntry, certify, recordCertificateUse } from './issue.ts';
export { JoinLimiter } from './join-limiter.ts';
export { createJoinToken, isRootOfToken, parseJoinToken, roleOfToken } from './join-token.ts';
export { type Lock, type NodeKeys, readKeyFile, type StoredIdentity, writeKeyFile } from './key-file.ts';
export { desiredLock, KeyStore, type RekeyableLog } from './key-store.ts';
export { issueNodeCertificate, type NodeIdentity, signNodeCertificate } from './node-certificate.ts';
export { type Rate, RateLimit } from './rate-limit.ts';
export { renewalReason, renewalRetryDelayMs, renewalTime } from './renewal.ts';
export { changeRoot } from './root-rotation.ts';
export { parseServerCertificate } from './server-certificate.ts';
export { newSigningRequest } from './signing-request.ts';
export { signTask, verifyTask } from './task-signature.ts';
export { currentIssuer, nodeTlsInfo, trustedRoots } from './trust.ts';
export { changeUnlockKey, createUnlockKey } from './unlock-key.ts';
export {
  isUnlistedRejection,
  mayBeNewerThanStore,
  type NodeRegistry,
  type VerifyOptions,
  verifyManager,
  verifyPeer,
} from './verify-peer.ts';
