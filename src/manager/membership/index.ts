/**
 * Cluster membership: joining nodes, renewing their certificates, and keeping the Raft members in line with node roles.
 */

export { Admission, type AdmissionOptions } from './admission.ts';
export { CertificateIssuer, type NewCertificate } from './certificates.ts';
export { MemberReconciler } from './member-reconciler.ts';
export { RaftMembers } from './raft-members.ts';
export { RemoteManagers } from './remote-managers.ts';
