/** The read-only checks of `ruche doctor` and `ruche network doctor`, and the probes that a running node reuses. */

export { type Finding, formatFindings } from './findings.ts';
export { checkHost, engineRestartFinding, findOutdated } from './host/checks.ts';
export { checkNetworks } from './network/checks.ts';
export { checkNftFeatures, missingNftFeaturesFinding, nftFeaturesScript, tproxyProbe } from './network/nft-features.ts';
export { warnOnLowPathMtu } from './network/path-mtu.ts';
