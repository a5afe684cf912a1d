/** Read-only checks behind `ruche doctor` (`host`) and `ruche network doctor` (`network`), and the probes that a running node reuses. */

export { type Finding, formatFindings } from './findings.ts';
export { checkHost, engineRestartFinding } from './host/checks.ts';
export { checkNetworks } from './network/checks.ts';
export { checkNftFeatures, tproxyProbe } from './network/nft-features.ts';
export { warnOnLowPathMtu } from './network/path-mtu.ts';
