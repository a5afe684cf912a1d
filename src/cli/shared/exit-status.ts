/**
 * The exit statuses that several commands share. Status 1 always means that a command has failed, so that scripts can
 * distinguish that from a report of a problem.
 */

/** The command has printed its report, which shows a problem or may be incomplete. */
export const PROBLEM_STATUS = 2;

/** The status that a shell reports for a program that SIGINT has ended. */
export const INTERRUPTED_STATUS = 130;

/** The status that a shell reports for a program that SIGPIPE has killed. */
export const BROKEN_PIPE_STATUS = 141;
