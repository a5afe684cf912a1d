import type { Clock } from '../../base/index.ts';
import { createRoot, newSigningRequest, signEndpointCertificate } from '../../ca/index.ts';
import { type CertificateSigner, certificateJobs, type LeaderJob } from '../../manager/index.ts';

/**
 * Creates the leader's jobs with their real I/O. The simulator creates the same jobs with simulated I/O. See
 * docs/checklists/new-leader-job.md.
 */
export function createLeaderJobs(wall: Pick<Clock, 'now'>): readonly LeaderJob[] {
  return certificateJobs(internalSigner(wall));
}

function internalSigner(wall: Pick<Clock, 'now'>): CertificateSigner {
  return {
    createCa: () => createRoot(wall.now(), 'ruche-ingress-ca'),
    issue: async (ca, host, validityMs) => {
      const { request, privateKey } = await newSigningRequest();
      const now = wall.now();
      const expiresAt = now + validityMs;
      const subject = { hosts: [host], commonName: 'ruche-ingress' };
      return {
        certificate: await signEndpointCertificate(ca, request, subject, { now, expiresAt }),
        privateKey,
        expiresAt,
      };
    },
  };
}
