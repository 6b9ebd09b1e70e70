//! Deprecated forwarders for programs written against earlier releases.

use gateway_model::view::Status;

use crate::{Ward, pairing::PeopleError};

impl Ward {
    /// The ward's part of the status, without addresses and paths.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    #[deprecated(note = "send `Request::Status` to the API")]
    pub async fn status(&self) -> Result<Status, PeopleError> {
        Ok(self.status_of(&self.paired().await?))
    }
}
