import type { Clock } from '../../base/index.ts';
import { createRoot, newSigningRequest, parseServerCertificate, signEndpointCertificate } from '../../ca/index.ts';
import type { CertificateIssuer } from '../../control/index.ts';
import { createAccountKey, orderCertificate, type PublishChallenge } from './acme.ts';
import { fetchRenewalWindow } from './renewal-information.ts';

const withoutNameServers: PublishChallenge = () => Promise.reject(new Error('no name server can be reached'));

/** Returns the real cryptography and I/O for the certificates of the HTTP ingress. See `runLego` for `runDirectory`. */
export function certificateIssuer(
  wall: Pick<Clock, 'now'>,
  runDirectory = '/run',
  publish = withoutNameServers,
): CertificateIssuer {
  return {
    createCa: () => createRoot(wall.now(), 'ruche-ingress-ca'),
    issue: async (ca, host, validityMs) => {
      const { request, privateKey } = await newSigningRequest();
      const now = wall.now();
      const expiresAt = now + validityMs;
      const subject = { hosts: [host], commonName: 'ruche-ingress' };
      const certificate = await signEndpointCertificate(ca, request, subject, { now, expiresAt });
      return { certificate, privateKey, expiresAt };
    },
    createAccountKey,
    order: async (order, signal) =>
      parseServerCertificate(await orderCertificate(order, runDirectory, publish, signal), order.host, wall.now()),
    renewalWindow: fetchRenewalWindow,
    readSecret: async (data, host) => parseServerCertificate(Buffer.from(data, 'base64').toString(), host, wall.now()),
  };
}
