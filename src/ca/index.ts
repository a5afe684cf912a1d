/**
 * The cluster's own certificate authority, join tokens, and the file of what only a node may know.
 * - Certificates are Swarm's: ECDSA P-256, subject O=cluster OU=role CN=node, an hour of tolerance on both sides.
 * - A manager accepts the certificates that the store lists for a node, in the role that the store says. Nodes without a store go by the
 *   root alone.
 * - Keys and tokens never appear in errors, logs, argv or environment.
 */
export { createRoot, type KeyedCertificate, trustInfo } from './authority.ts';
export { type BackupFacts, openBackup, sealBackup } from './backup-file.ts';
export { type CertificateFacts, certificateFacts, validUntil } from './certificate-info.ts';
export { ownRoot } from './custom-root.ts';
export { caError } from './errors.ts';
export {
  clientOptions,
  type ShownByServer,
  type ShownCertificate,
  serverOptions,
  shownByPeer,
  shownByServer,
} from './handshake.ts';
export { type CertificateWish, certificateSeen, certify, listed } from './issue.ts';
export { GuessLimiter } from './join-limiter.ts';
export {
  createJoinToken,
  isRootOfToken,
  parseJoinToken,
  roleOfToken,
  rotateJoinTokens,
} from './join-token.ts';
export { type Lock, type NodeKeys, readKeyFile, type StoredIdentity, writeKeyFile } from './key-file.ts';
export { KeyKeeper, type KeyKeeperOptions, lockOf, type Resealable } from './key-store.ts';
export { type Issuer, issueNodeCertificate, type NodeIdentity, signNodeCertificate } from './node-certificate.ts';
export { type Rate, RateLimit } from './rate-limit.ts';
export { type RenewalFacts, renewalPauseMs, renewalReason, renewalTime } from './renewal.ts';
export { type ChangeContext, changeRoot } from './root-rotation.ts';
export { newSigningRequest } from './signing-request.ts';
export { issuerOf, shownTrust, trustedRoots } from './trust.ts';
export { changeUnlockKey, createUnlockKey, parseUnlockKey } from './unlock-key.ts';
export {
  type AcceptedPeer,
  judgeManager,
  judgePeer,
  type ManagerJudgement,
  mayBeNews,
  type Occasion,
  type PeerJudgement,
  type PeerRefusal,
  type PeerRefusalReason,
  type Register,
} from './verify-peer.ts';
