/** The class and the standby rule of a service, as both engines take them. */
import type { DesiredTreatment } from '../../projections/desired/contract.ts';
import type { Treatment } from '../engines/contract.ts';

export const toTreatment = ({ traffic_class, avoids_standby }: DesiredTreatment): Treatment => ({
  ...(traffic_class && { trafficClass: traffic_class }),
  ...(avoids_standby && { avoidsStandby: true }),
});

/** Empty for the defaults. */
export const describeTreatment = ({ trafficClass, avoidsStandby }: Treatment): string =>
  [trafficClass && `class ${trafficClass}`, avoidsStandby && 'no standby'].filter(Boolean).join(', ');
