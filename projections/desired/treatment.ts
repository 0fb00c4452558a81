import type { ServiceView } from '../views.ts';
import type { DesiredTreatment } from './contract.ts';

export const treatmentOf = ({ traffic_class = 'normal', use_standby }: ServiceView): DesiredTreatment => ({
  ...(traffic_class !== 'normal' && { traffic_class }),
  ...(use_standby === false && { avoids_standby: true }),
});
