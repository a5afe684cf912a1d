/** The runc that runs a node's containers. */
export interface RuncReport {
  readonly Version: string;
  readonly Engine: 'embedded' | 'docker';
}

export const RUNC_VERSION_PATTERN = /^\d+\.\d+\.\d[\w.+~-]{0,58}$/;

const fixes = {
  embedded:
    'install a Ruche package that includes runc, or runc 1.4.3 or newer as /usr/local/sbin/runc, and restart Ruche',
  docker: "upgrade the Docker Engine's runc to 1.4.3 or newer, or install Docker's current containerd.io package",
};

/** Returns `undefined` unless `version` looks like a version of runc. */
export function runcReport(version: unknown, Engine: RuncReport['Engine']): RuncReport | undefined {
  return typeof version === 'string' && RUNC_VERSION_PATTERN.test(version) ? { Version: version, Engine } : undefined;
}

/** Reads the response to a Docker Engine's `GET /version`. It names runc only if that is the default runtime. */
export function dockerRuncReport(response: unknown): RuncReport | undefined {
  const components = (response as { Components?: unknown } | null | undefined)?.Components; // Checked below.
  if (!Array.isArray(components)) return undefined;
  return runcReport(components.find((component) => component?.Name === 'runc')?.Version, 'docker');
}

/** Reports whether a version of runc has the fixes for CVE-2025-31133, CVE-2025-52565 and CVE-2025-52881. */
export function isHardenedRunc(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = /^(\d+)\.(\d+)\.(\d+)/.exec(version)?.slice(1).map(Number) ?? [];
  if (major !== 1) return major > 1;
  if (/^1\.4\.0[-~]rc\.?[12]/.test(version)) return false;
  return minor > 3 || (minor === 3 && patch >= 3) || (minor === 2 && patch >= 8);
}

/** Describes a runc with known escapes. */
export function runcWarning(report: RuncReport | undefined): { Message: string; Fix: string } | undefined {
  if (report === undefined || isHardenedRunc(report.Version)) return undefined;
  return {
    Message: `runc ${report.Version} has known container escapes (CVE-2025-31133, CVE-2025-52565 and CVE-2025-52881), so an operator or a hostile image may become root on the node`,
    Fix: fixes[report.Engine],
  };
}
