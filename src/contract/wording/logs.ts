/** In the details of a service's log, this attribute marks a line in which the manager reports that it cannot read a task's log. */
export const LOG_FAILURE_ATTRIBUTE = 'ruche.log.failure';
