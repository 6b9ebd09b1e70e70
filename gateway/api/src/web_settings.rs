//! Stored settings of the web server. It needs them before any user can sign in, so they are not operations.

use gateway_model::certificate::Certificates;
use gateway_store::StoreError;

use crate::Api;

impl Api {
    /// Whether other machines may connect, if an administrator has decided that.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn is_web_on_network(&self) -> Result<Option<bool>, StoreError> {
        self.ward.store().read(|view| view.is_on_network()).await
    }

    /// # Errors
    /// If the store fails.
    pub async fn web_certificates(&self) -> Result<Option<Certificates>, StoreError> {
        self.ward.store().read(|view| view.certificates()).await
    }

    /// # Errors
    /// If the store fails.
    pub async fn save_web_certificates(&self, certificates: Certificates) -> Result<(), StoreError> {
        self.ward.store().write(move |ledger| ledger.save_certificates(&certificates)).await
    }
}
