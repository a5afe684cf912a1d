// The waits of the services that tests create. With the defaults, every rollout and every restart takes 5 s, during which
// a whole cluster runs. `test/e2e/ingress/releases.test.ts` keeps the defaults, as do the tutorial and the examples.

export const SHORT_WAITS = {
  /** On a busy machine, a crash can be reported later than this. A test that expects one needs the default. */
  monitor: '1s',
  restartDelay: '1s',
  stopGracePeriod: '1s',
} as const;

/** The same waits as options of `docker service create`, separated by spaces. */
export const SHORT_WAIT_FLAGS = [
  `--update-monitor ${SHORT_WAITS.monitor}`,
  `--rollback-monitor ${SHORT_WAITS.monitor}`,
  `--restart-delay ${SHORT_WAITS.restartDelay}`,
  `--stop-grace-period ${SHORT_WAITS.stopGracePeriod}`,
].join(' ');

/** Returns a Compose service with the short monitor period, unless it has its own `update_config`. */
export function withShortMonitor(service: { readonly deploy?: object; readonly [key: string]: unknown }): object {
  return { ...service, deploy: { update_config: { monitor: SHORT_WAITS.monitor }, ...service.deploy } };
}

/**
 * Returns the Dockerfile instruction for a health check that passes soon after the start, and then runs rarely. Each check
 * starts runc, so one per second takes about 7% of a core. Debian 12's docker CLI has no option for the start interval.
 */
export function healthcheckInstruction(command: string): string {
  return `HEALTHCHECK --start-period=2m --start-interval=500ms --interval=10s --timeout=1m CMD ${command}`;
}
