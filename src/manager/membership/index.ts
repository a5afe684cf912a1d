/** Cluster membership: joining nodes, renewing their certificates, and matching Raft members to node roles. */

export { Admission } from './admission.ts';
export { CertificateIssuer, type NewCertificate } from './certificates.ts';
export { MemberReconciler } from './member-reconciler.ts';
export { RaftMembers } from './raft-members.ts';
export { RemoteManagers } from './remote-managers.ts';
