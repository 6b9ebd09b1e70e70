//! How the region's centre stands, as its bridge tells it.

use gateway_model::{journal::Happening, view::CentralStatus};

use crate::Ward;

impl Ward {
    /// The journal hears how the first call went, and then when the centre comes or goes.
    pub fn central_stands(&self, status: CentralStatus) {
        let (connected, trouble) = (status.connected, status.trouble.clone());
        let is_known = connected || trouble.is_some();
        let is_news = {
            let (told, last) = &mut self.state().central;
            *last = Some(status);
            is_known && told.replace(connected) != Some(connected)
        };
        if is_news {
            self.happened(Happening::Central { connected, trouble });
        }
    }

    pub fn clinic_name(&self) -> Option<String> {
        self.state().clinic.name.clone()
    }
}
