/** Read-only checks behind `ruche doctor` (`host`) and `ruche network doctor` (`network`), and the probes that a running node reuses. */

export { examine } from './host/checks.ts';
export { engineRestart } from './host/engine-restart.ts';
export type { Finding } from './host/finding.ts';
export { formatFindings } from './host/report.ts';
export { examineNetworks, type NetworkFinding } from './network/examine.ts';
export { warnOfNarrowWay } from './network/path-mtu.ts';
export { examineRuleKinds } from './network/rule-kinds.ts';
export { tproxyProbe } from './network/tproxy-probe.ts';
