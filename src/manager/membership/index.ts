/** Who becomes a node of the cluster. */

export { Admission, type AdmissionOptions } from './admission.ts';
export { Certificates, type NewCertificate } from './certificates.ts';
export { MemberKeeper } from './member-reconciler.ts';
export { Members } from './raft-members.ts';
export { RemoteManagers } from './remote-managers.ts';
